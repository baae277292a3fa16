module(COLD DEPS base wire wire/admin facet/names)
