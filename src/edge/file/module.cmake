module(DEPS base port core/store facet/chunk facet/file facet/file_commands facet/queue service/feed edge/shared
       TEST_DEPS runtime/sim runtime/epoll)
