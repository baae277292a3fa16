module(DEPS base port core/store facet/all facet/stream proto/resp service/execute service/pubsub
       TEST_DEPS runtime/sim)
