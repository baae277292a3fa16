module(DEPS base wire/rdb core/store proto/resp facet/parse facet/list)
