module(COLD DEPS base sim/check)
