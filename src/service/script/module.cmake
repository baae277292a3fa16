module(COLD DEPS facet/script service/cluster)
