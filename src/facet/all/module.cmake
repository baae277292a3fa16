module(DEPS base core/store facet/string facet/keys facet/hash facet/list facet/set facet/zset
            facet/algebra
       TEST_DEPS core/collection)
