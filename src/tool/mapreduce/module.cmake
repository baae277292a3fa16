module(WARM
       DEPS base wire wire/errors wire/json proto/resp client/console client client/files
            facet/topic_commands
       HEAVY z zstd)
