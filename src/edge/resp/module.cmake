module(DEPS base port core/store facet/all proto/resp service/execute service/pubsub edge/shared
            core/feed service/feed
       TEST_DEPS wire/rdb runtime/sim)
