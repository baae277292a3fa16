module(COLD DEPS base wire/json facet/flow runtime/epoll client client/console app/cli app/config)
