module(DEPS base wire/json proto/http)
