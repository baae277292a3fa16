module(COLD DEPS base wire/admin core/catalogue facet/parse facet/queue service/cluster)
