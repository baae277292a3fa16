module(COLD DEPS base lab/protocols/peer)
