module(COLD DEPS base wire core/store proto/resp facet/parse facet/queue)
