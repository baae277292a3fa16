module(DEPS base)
