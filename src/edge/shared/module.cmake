module(DEPS base wire/errors port core/dial core/store facet/all facet/stream facet/lua facet/script
            proto/http proto/resp
            service/execute service/pubsub core/feed service/feed wire/json core/users facet/rights
            facet/lock facet/queue facet/flow facet/job facet/names facet/route service/names
            facet/topic facet/topic_commands facet/file_commands facet/consumer
            proto/records facet/chunk facet/file wire/admin
       TEST_DEPS runtime/sim)
