module(DEPS base wire port service/rpc TEST_DEPS runtime/sim)
