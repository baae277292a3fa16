module(WARM DEPS base core/raft)
