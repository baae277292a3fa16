module(DEPS base wire/errors core/users proto/amqp proto/regex proto/resp facet/job
            facet/names facet/queue facet/topic_commands facet/file_commands)
