module(COLD DEPS base wire wire/json wire/rdb core/collection facet/hash facet/stream
       client/console tool/transfer)
