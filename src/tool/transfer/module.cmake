module(COLD DEPS base wire/errors wire/json wire wire/rdb client/console client)
