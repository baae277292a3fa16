module(COLD DEPS base wire/json)
