module(DEPS base wire core/store core/collection core/recovery proto/records
       TEST_DEPS facet/all)
