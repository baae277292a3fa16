module(COLD DEPS base wire/json client/console client tool/dev)
