module(DEPS base wire core/raft core/store)
