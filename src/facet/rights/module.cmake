module(DEPS base wire/errors core/users proto/resp facet/job facet/names facet/queue
            facet/topic_commands facet/file_commands)
