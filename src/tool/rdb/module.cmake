module(COLD DEPS base wire/rdb core/collection facet/hash client/console tool/transfer)
