module(COLD
       DEPS base port runtime/epoll service/node edge/http edge/dashboard client/console
            client app/config)
