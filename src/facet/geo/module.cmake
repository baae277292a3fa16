module(WARM
       DEPS base core/store core/collection proto/resp facet/parse facet/zset
       TEST_DEPS facet/all)
