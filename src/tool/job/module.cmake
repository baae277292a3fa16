module(COLD DEPS base wire wire/json proto/resp facet/job client client/console)
