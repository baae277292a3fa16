module(DEPS base port)
