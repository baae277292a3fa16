module(COLD DEPS base wire/errors wire/json port proto/grpc proto/etcd client client/console
                 tool/transfer)
