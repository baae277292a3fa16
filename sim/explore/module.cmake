module(DEPS base core/raft)
