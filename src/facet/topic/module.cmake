module(DEPS base wire core/store core/collection proto/records
       TEST_DEPS facet/all)
