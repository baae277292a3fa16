module(COLD DEPS base facet/topic facet/consumer service/cluster)
