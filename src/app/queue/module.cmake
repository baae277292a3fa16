module(COLD DEPS base facet/queue client client/console app/cli)
