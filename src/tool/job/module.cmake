module(COLD DEPS base wire wire/errors wire/json wire/admin proto/resp facet/job runtime/epoll
                 client client/console)
