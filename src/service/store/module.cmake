module(COLD DEPS base wire port core/catalogue core/trust service/cluster service/node/shard)
