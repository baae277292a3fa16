module(COLD DEPS base wire/json client client/agent client/console client/files app/cli)
