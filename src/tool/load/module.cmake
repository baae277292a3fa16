module(DEPS base runtime/epoll port proto/resp client/tls)
