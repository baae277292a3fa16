module(COLD DEPS base wire/json facet/flow service/cluster)
