module(COLD DEPS base wire/admin facet/names)
