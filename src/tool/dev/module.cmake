module(COLD
       DEPS base wire wire/admin wire/errors wire/json port runtime/epoll service/node/identity
            edge/http edge/dashboard edge/shared proto/http client/console client
            app/config proto/cli
       HEAVY fmt::fmt)
