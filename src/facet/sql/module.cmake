module(COLD DEPS base wire wire/admin core/catalogue core/placement core/survival facet/names)
