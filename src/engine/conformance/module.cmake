module(COLD DEPS base port)
