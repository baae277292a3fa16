module(COLD DEPS base wire/errors wire/json client/console client tool/dev proto/cli)
