module(DEPS base HEAVY z snappy lz4 zstd)
