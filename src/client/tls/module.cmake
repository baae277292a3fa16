module(COLD DEPS base runtime/epoll HEAVY OpenSSL::SSL)
