module(DEPS wire/errors facet/lock service/feed edge/shared)
