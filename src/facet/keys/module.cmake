module(DEPS base wire/rdb core/store proto/resp facet/parse facet/string facet/types
       TEST_DEPS facet/all)
