module(DEPS base wire wire/rdb core/store proto/resp facet/parse facet/lua facet/stream
       TEST_DEPS facet/all)
