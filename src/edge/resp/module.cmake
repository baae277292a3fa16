module(DEPS base wire/errors port core/store facet/all proto/resp service/execute service/pubsub
            edge/shared facet/script core/feed service/feed core/users facet/rights
       TEST_DEPS wire/rdb runtime/sim)
