module(COLD DEPS facet/zookeeper service/cluster)
