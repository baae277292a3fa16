// service/agent/overlay.h: the parts that every agent has. Threading: one shard.
#pragma once

#include "service/agent/events.h"
#include "service/agent/search.h"
#include "service/agent/totals.h"

namespace asterias::agent {

// `agent` outlives this, and is closed before this is destroyed.
struct Overlay {
    Overlay(Agent& agent, Events::Deliver deliver)
        : costs(agent, ledger),
          catalogue(agent),
          site(agent),
          events(agent, ledger, std::move(deliver)),
          finder(agent, ledger, catalogue),
          index(agent, ledger, catalogue, site),
          totals(agent, ledger, catalogue) {}

    Ledger ledger;
    Costs costs;
    Catalogue catalogue;
    Site site;
    Events events;
    Finder finder;
    Index index;
    Totals totals;
};

}  // namespace asterias::agent
