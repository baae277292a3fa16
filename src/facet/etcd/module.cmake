module(DEPS base wire core/store core/collection proto/grpc proto/etcd TEST_DEPS facet/all)
