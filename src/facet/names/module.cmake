module(DEPS base wire core/store core/collection proto/resp facet/parse TEST_DEPS facet/all)
