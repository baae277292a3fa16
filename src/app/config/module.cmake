module(COLD DEPS base core/catalogue proto/resp proto/http runtime/epoll service/node/identity
            service/node/shard edge/shared edge/all)
