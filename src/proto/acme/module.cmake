module(COLD DEPS base wire wire/json proto/http)
