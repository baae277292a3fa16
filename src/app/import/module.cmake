module(COLD DEPS base proto/cli client/console tool/etcd tool/follow tool/rabbitmq tool/transfer)
