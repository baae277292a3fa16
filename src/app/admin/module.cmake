module(COLD
       DEPS base wire/json wire/admin port core/catalogue core/feed proto/resp
            runtime/epoll service/node/identity
            service/cluster client/console client app/config)
