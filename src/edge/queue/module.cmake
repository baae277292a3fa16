module(COLD DEPS base wire/errors wire/json wire/admin port core/store facet/names facet/queue
            facet/route service/names edge/shared)
