module(COLD DEPS base wire/json facet/queue)
