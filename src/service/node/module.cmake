module(DEPS base wire port core/raft core/store core/catalogue core/placement journal
            service/rpc service/replica service/router service/pubsub
       TEST_DEPS runtime/sim engine/mem service/execute)
