module(COLD DEPS base wire wire/admin wire/errors wire/json port core/store proto/acme
            proto/http facet/certificate facet/names service/execute service/feed service/names
            edge/shared)
