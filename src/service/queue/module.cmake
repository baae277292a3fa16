module(COLD DEPS base wire/admin facet/parse facet/queue service/cluster)
