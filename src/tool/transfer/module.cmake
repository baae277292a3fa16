module(COLD DEPS base wire/json wire wire/rdb client/console client)
