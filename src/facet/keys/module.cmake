module(DEPS base wire/rdb core/store proto/resp facet/parse facet/types
       TEST_DEPS facet/all)
