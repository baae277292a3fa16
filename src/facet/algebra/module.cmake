module(DEPS base wire/rdb facet/string facet/hash facet/list facet/set facet/zset
       TEST_DEPS facet/all)
