module(DEPS base wire/admin wire/errors port core/store proto/records facet/consumer facet/topic
            facet/topic_commands service/execute service/feed edge/shared)
