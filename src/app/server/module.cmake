module(DEPS base wire/json port proto/http runtime/epoll engine/rocks service/node/identity
            service/node/shard service/cluster service/node edge/shared edge/resp edge/http
            edge/dashboard client/console client app/config app/admin)
