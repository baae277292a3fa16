module(DEPS base core/store core/collection TEST_DEPS facet/all)
