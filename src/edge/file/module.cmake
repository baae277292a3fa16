module(COLD DEPS base port facet/chunk facet/file facet/queue service/feed edge/shared)
