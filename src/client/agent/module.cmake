module(COLD
       DEPS base wire/errors wire/json proto/resp runtime/epoll runtime/agent client client/console
            proto/cli)
