module(COLD DEPS base core/catalogue facet/topic facet/consumer service/cluster)
