module(COLD DEPS base facet/file facet/chunk service/cluster)
