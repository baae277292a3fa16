module(COLD DEPS base wire/json wire/rdb core/collection facet/hash client/console tool/transfer)
