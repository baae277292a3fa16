module(DEPS base core/store facet/string TEST_DEPS facet/all)
