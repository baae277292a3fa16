module(COLD DEPS base)
