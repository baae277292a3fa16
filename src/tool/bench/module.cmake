module(COLD DEPS base client/console client tool/load)
