module(COLD DEPS base wire/json wire/admin port facet/names facet/route service/names edge/shared)
