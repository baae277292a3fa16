module(DEPS base port core/feed core/catalogue service/router
       TEST_DEPS runtime/sim)
