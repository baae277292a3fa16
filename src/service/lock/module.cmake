module(COLD DEPS base core/store facet/lock service/cluster)
