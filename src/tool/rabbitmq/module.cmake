module(COLD DEPS base wire/errors wire/json facet/queue client client/console tool/transfer)
