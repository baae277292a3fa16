module(DEPS base port core/raft core/store core/catalogue service/execute service/forward
       TEST_DEPS runtime/sim)
