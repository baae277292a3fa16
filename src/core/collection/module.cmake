module(DEPS base wire wire/rdb core/store)
