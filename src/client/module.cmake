module(COLD DEPS base wire/json wire/admin port proto/resp runtime/epoll client/tls client/console
       HEAVY ${CMAKE_DL_LIBS})
