module(COLD DEPS base wire/json port proto/http proto/zookeeper client client/console
            tool/transfer)
