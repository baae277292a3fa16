module(COLD
       DEPS base wire/admin wire/errors wire/json facet/names facet/route proto/http runtime/epoll
            client client/console app/cli app/config)
