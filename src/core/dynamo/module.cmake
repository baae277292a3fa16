module(DEPS base wire)
