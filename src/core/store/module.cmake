module(DEPS base wire TEST_DEPS facet/all)
