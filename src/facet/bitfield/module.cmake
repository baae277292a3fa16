module(DEPS base core/store proto/resp facet/parse facet/bitmap TEST_DEPS facet/all)
