module(COLD DEPS base client/console app/admin edge/shared facet/topic proto/mqtt service/mqtt)
