module(DEPS base core/store proto/resp)
