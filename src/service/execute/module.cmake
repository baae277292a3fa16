module(DEPS base core/store)
