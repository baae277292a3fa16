module(DEPS base wire core/store TEST_DEPS facet/all)
