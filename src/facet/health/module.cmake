module(DEPS base wire proto/http)
