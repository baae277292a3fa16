module(COLD DEPS base wire/json port proto/http client client/console tool/transfer)
