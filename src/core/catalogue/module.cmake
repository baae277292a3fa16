module(COLD applications changes nodes pause regions restore sizing words
       DEPS base wire core/dial core/placement core/store
       TEST_DEPS facet/all)
