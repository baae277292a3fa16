module(COLD DEPS base wire wire/json port runtime/epoll)
