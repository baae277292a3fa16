module(DEPS base port proto/resp runtime/epoll client/tls)
