module(COLD DEPS base proto/cli client/console tool/etcd tool/follow tool/kafka tool/rabbitmq
                 tool/transfer)
