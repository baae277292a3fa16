module(DEPS base port core/store facet/chunk facet/file facet/file_commands facet/queue edge/shared
       TEST_DEPS runtime/sim)
