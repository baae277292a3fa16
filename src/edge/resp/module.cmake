module(DEPS base wire/rdb port core/store proto/resp service/execute service/pubsub
            edge/shared
       TEST_DEPS runtime/sim)
