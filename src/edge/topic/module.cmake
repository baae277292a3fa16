module(COLD DEPS base wire/admin port core/store proto/records facet/topic facet/topic_commands
            service/feed edge/shared)
