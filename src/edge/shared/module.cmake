module(DEPS base port core/store facet/all proto/resp service/execute service/pubsub
       TEST_DEPS runtime/sim)
