module(WARM DEPS base wire wire/admin core/placement)
