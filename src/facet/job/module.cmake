module(COLD
       DEPS base wire wire/json core/store core/collection proto/resp facet/parse facet/names
       TEST_DEPS facet/all)
