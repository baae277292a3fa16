module(COLD DEPS base service/node client/console client tool/dev)
