module(DEPS base wire wire/rdb core/store core/collection proto/resp facet/parse
       TEST_DEPS facet/all)
