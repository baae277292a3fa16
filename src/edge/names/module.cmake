module(DEPS wire/errors facet/names facet/rights facet/route proto/trace service/names port
            edge/flow edge/http edge/shared facet/flow)
