module(DEPS base wire/rdb core/store core/collection)
