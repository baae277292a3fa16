module(COLD
       DEPS base wire/admin wire/errors wire/json facet/route proto/http runtime/epoll client
            client/console app/cli app/config)
