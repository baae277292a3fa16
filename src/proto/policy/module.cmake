module(DEPS base wire/json)
