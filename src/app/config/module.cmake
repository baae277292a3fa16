module(COLD DEPS base wire wire/json core/catalogue core/trust proto/resp proto/http runtime/epoll
            service/node/identity service/node/shard edge/shared edge/all edge/kafka
            proto/dns proto/trace edge/job edge/proxy facet/names facet/route proto/oidc)
