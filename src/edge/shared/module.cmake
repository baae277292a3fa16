module(COLD cluster/cluster_command cluster/replication commands/admin commands/backup
            commands/client_search commands/clients commands/figures commands/info
            cluster/slot_map commands/script_questions http_client users/acl users/audit
            users/sealed
       DEPS base wire
            wire/limits wire/admin wire/errors wire/json port core/dial core/feed core/store
            core/users facet/all facet/lua facet/rights facet/script facet/secrets facet/stream
            proto/http proto/resp proto/trace service/execute service/feed service/pubsub
       TEST_DEPS runtime/sim)
