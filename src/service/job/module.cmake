module(COLD DEPS wire/json facet/job service/cluster)
