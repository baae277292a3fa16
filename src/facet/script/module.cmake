module(DEPS base wire wire/rdb core/store proto/resp facet/parse facet/lua facet/stream
            core/users facet/rights
       TEST_DEPS facet/all)
