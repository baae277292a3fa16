module(DEPS base wire/errors wire/json core/users proto/amqp proto/regex proto/resp facet/job
            facet/names facet/queue facet/route facet/topic_commands facet/file_commands)
