module(DEPS base wire HEAVY z snappy lz4 zstd)
