module(COLD DEPS wire facet/etcd service/cluster)
