module(DEPS base wire wire/xxh3 core/store core/collection proto/resp facet/parse
       TEST_DEPS facet/all)
