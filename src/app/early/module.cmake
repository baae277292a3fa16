module(COLD DEPS base proto/cli client client/console)
