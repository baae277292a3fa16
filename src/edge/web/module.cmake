module(DEPS base port proto/http edge/shared)
