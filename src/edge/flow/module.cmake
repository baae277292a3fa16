module(DEPS base wire port core/store core/feed facet/flow proto/resp service/execute service/feed
            edge/shared)
