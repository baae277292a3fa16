module(COLD DEPS client/console app/admin service/lock)
