module(COLD
       DEPS base wire/errors wire/json port runtime/epoll service/node/identity edge/http
            edge/dashboard client/console client app/config
       HEAVY fmt::fmt)
