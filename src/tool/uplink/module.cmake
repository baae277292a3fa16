module(COLD
       DEPS base wire wire/errors wire/json port proto/resp proto/dns facet/all facet/names
            facet/topic facet/topic_commands runtime/epoll service/agent service/names edge/shared
            edge/dns client client/console
       TEST_DEPS runtime/sim)
