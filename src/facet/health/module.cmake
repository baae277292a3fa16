module(COLD DEPS base wire)
