module(COLD DEPS base wire proto/http)
