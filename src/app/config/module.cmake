module(COLD DEPS base proto/resp proto/http runtime/epoll service/node edge/resp edge/http)
