module(COLD DEPS base runtime/epoll wire/errors wire/json wire wire/rdb client/console client)
