module(CATCHES
       WARM DEPS base core/raft)
