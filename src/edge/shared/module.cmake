module(DEPS base port proto/resp service/execute)
