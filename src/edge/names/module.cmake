module(COLD
       DEPS wire/errors facet/flow facet/names facet/rights facet/route proto/trace service/names
            port edge/flow edge/http edge/shared)
