module(COLD DEPS base facet/queue facet/management client client/console app/cli)
