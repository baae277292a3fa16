module(DEPS base port core/store core/users facet/chunk facet/file facet/file_commands facet/queue
            proto/policy proto/resp service/feed edge/shared
       TEST_DEPS runtime/sim runtime/epoll)
