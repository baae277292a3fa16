module(DEPS base wire core/store proto/resp facet/parse TEST_DEPS facet/all)
