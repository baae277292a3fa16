module(COLD bridge statistics
       DEPS base wire wire/admin wire/errors wire/json port core/store core/feed core/users
            facet/mqtt facet/lua proto/http proto/websocket proto/resp proto/mqtt proto/trace
            service/execute service/feed service/pubsub edge/shared facet/queue facet/topic_commands
       TEST_DEPS runtime/sim)
