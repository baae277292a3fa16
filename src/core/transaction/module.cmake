module(DEPS base wire core/store)
