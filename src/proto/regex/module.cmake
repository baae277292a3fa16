module(COLD DEPS base HEAVY re2)
