module(COLD DEPS base wire wire/errors wire/json port proto/http proto/resp proto/records
                 facet/topic facet/topic_commands runtime/epoll client client/console client/tls
                 tool/transfer
       HEAVY ${CMAKE_DL_LIBS} OpenSSL::Crypto)
