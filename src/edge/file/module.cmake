module(COLD webhooks
       DEPS base wire/admin wire/errors port core/store core/users facet/chunk facet/file
            facet/file_commands facet/queue facet/rights facet/sql facet/topic_commands
            proto/policy proto/resp service/feed edge/shared edge/topic proto/http service/execute
       TEST_DEPS runtime/sim runtime/epoll)
