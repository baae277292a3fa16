module(COLD DEPS base wire/errors service/lock client client/console app/admin app/cli)
