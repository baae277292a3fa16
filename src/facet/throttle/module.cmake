module(DEPS base core/store TEST_DEPS facet/all)
