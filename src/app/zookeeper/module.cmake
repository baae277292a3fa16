module(COLD DEPS base client/console app/admin edge/shared edge/zookeeper service/zookeeper)
