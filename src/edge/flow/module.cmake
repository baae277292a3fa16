module(COLD
       DEPS base wire port core/store core/feed facet/flow proto/resp service/execute service/feed
            wire/errors facet/parse proto/http proto/trace edge/http edge/shared)
