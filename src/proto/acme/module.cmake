module(COLD DEPS base wire/json proto/http)
