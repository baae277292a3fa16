module(DEPS base TEST_DEPS core/store facet/file facet/topic service/execute)
