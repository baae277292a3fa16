module(DEPS base wire core/dial core/store TEST_DEPS facet/all)
