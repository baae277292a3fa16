module(COLD DEPS base wire/errors facet/lock service/lock client client/console app/admin app/cli)
