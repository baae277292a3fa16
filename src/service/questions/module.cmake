module(DEPS base port facet/script service/execute)
