module(DEPS base wire wire/errors TEST_DEPS facet/all)
