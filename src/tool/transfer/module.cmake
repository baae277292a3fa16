module(COLD DEPS base wire wire/rdb client/console client)
