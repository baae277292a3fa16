module(COLD DEPS base wire/json port proto/grpc proto/etcd proto/http facet/etcd client
                 client/console tool/transfer)
