module(DEPS base wire wire/admin core/store core/collection core/recovery proto/grpc proto/etcd
       TEST_DEPS facet/all)
