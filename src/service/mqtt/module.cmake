module(COLD DEPS base wire/errors facet/mqtt service/cluster)
