module(COLD DEPS base wire/json core/users facet/queue)
