module(COLD DEPS base wire/admin port proto/records facet/topic facet/topic_commands service/feed
            edge/shared)
