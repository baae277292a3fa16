module(COLD DEPS base wire wire/admin core/placement)
