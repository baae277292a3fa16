module(SEES_NODE
       COLD
       DEPS base wire wire/json wire/admin port core/catalogue core/dial core/feed core/trust
            core/placement core/site core/survival core/users
            proto/resp runtime/epoll service/node/identity
            service/backup service/cluster service/site service/stream
            client/console client client/tls app/config facet/rights
            proto/http edge/application edge/shared service/fragment facet/sql facet/topic
            service/names tool/transfer
       HEAVY fmt::fmt)
