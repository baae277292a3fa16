module(DEPS base wire/json proto/resp client/console client client/files HEAVY z zstd)
