module(DEPS base wire core/store proto/resp proto/records facet/parse facet/topic facet/consumer)
