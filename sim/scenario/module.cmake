module(COLD DEPS base wire sim/check)
