module(COLD DEPS base wire/errors wire/json facet/topic_commands client client/console app/cli)
