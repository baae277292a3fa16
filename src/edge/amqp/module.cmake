module(DEPS base wire/errors port core/store core/feed core/users facet/queue facet/rights
            facet/management proto/resp proto/amqp service/execute service/feed edge/shared
            edge/queue
       TEST_DEPS runtime/sim)
