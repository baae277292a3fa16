module(COLD DEPS base wire/admin facet/queue service/cluster)
