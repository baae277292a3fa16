module(COLD admin/auth admin/maintenance compactor concurrency
       DEPS base wire/errors wire/json port core/store core/feed core/users facet/etcd facet/rights
            proto/resp proto/http proto/grpc proto/etcd service/execute service/feed edge/shared
       TEST_DEPS runtime/sim)
