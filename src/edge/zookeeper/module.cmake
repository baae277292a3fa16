module(COLD login sweeper words
       DEPS base wire wire/admin wire/errors wire/json port core/store core/feed core/users
            facet/lua facet/zookeeper proto/resp proto/zookeeper service/execute service/feed
            edge/shared)
