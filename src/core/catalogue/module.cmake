module(COLD changes nodes pause restore sizing words
       DEPS base wire core/dial core/store
       TEST_DEPS facet/all)
