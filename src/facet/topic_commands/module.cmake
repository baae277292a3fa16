module(DEPS base wire core/store core/collection proto/resp proto/records facet/parse
            facet/topic facet/consumer)
