module(COLD DEPS base wire/errors client client/console client/files)
