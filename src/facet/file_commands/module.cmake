module(WARM DEPS base core/store proto/resp facet/parse facet/file facet/queue)
