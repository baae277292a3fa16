module(COLD DEPS base wire/errors wire/json wire/admin port core/store facet/names facet/route
            service/names edge/shared)
