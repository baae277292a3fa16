module(DEPS base proto/resp facet/parse facet/string facet/hash facet/list facet/set facet/zset)
