module(DEPS base core/collection TEST_DEPS facet/all)
