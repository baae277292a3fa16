module(COLD DEPS base wire/errors wire/json facet/definitions client client/console tool/transfer)
