module(DEPS base core/store proto/resp facet/parse facet/string facet/hash facet/list facet/set
       facet/zset)
