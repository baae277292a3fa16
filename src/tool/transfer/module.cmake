module(WARM
       DEPS base wire/errors wire/json wire wire/rdb runtime/epoll client/console client proto/cli)
