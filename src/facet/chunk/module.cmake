module(DEPS base wire core/store core/collection
       TEST_DEPS facet/all)
