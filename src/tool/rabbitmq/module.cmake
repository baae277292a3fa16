module(COLD DEPS base wire/json facet/queue client client/console tool/transfer)
