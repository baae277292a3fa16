module(COLD DEPS base proto/cli client/console tool/consul tool/etcd tool/follow tool/kafka
            tool/rabbitmq tool/transfer tool/zookeeper)
