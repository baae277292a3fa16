module(DEPS base wire/limits TEST_DEPS core/store facet/file facet/topic service/execute)
