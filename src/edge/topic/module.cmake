module(COLD change changing spreader steps survey
       DEPS base wire/admin wire/errors port core/store proto/records proto/trace facet/consumer
            facet/topic facet/topic_commands service/execute service/feed edge/shared)
