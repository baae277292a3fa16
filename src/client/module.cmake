module(COLD
       DEPS base wire wire/errors wire/json wire/admin port proto/resp proto/http runtime/epoll
            client/tls client/console proto/cli
       HEAVY ${CMAKE_DL_LIBS})
