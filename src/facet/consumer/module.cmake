module(WARM DEPS base wire core/store core/collection core/recovery TEST_DEPS facet/all)
