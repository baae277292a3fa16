module(COLD DEPS base wire lab/protocols/crdt lab/protocols/peer)
