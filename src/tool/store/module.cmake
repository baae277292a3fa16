module(CATCHES
       COLD DEPS base wire wire/json port runtime/epoll client client/console tool/archive
            tool/transfer)
