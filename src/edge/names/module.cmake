module(DEPS wire/errors facet/names facet/rights facet/route service/names edge/shared)
