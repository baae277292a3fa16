module(DEPS base core/dial core/store)
