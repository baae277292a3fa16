module(WARM DEPS base wire port TEST_DEPS runtime/sim)
