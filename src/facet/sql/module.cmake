module(COLD DEPS base wire wire/admin core/catalogue core/placement facet/names)
