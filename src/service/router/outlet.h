// service/router/outlet.h: how the commands of a gateway leave for replicas.
#pragma once

#include <vector>

#include "service/execute/execute.h"
#include "service/forward/codec.h"

namespace asterias::router {

// One command on its way out; the command is the router's and holds until forward() returns.
struct Departure {
    uint64_t ticket;
    uint64_t sequence;
    uint32_t remaining_ms;
    const kv::Command* command;
    execute::StreamId stream{};
    replica::Freshness freshness{};  // in replica::kNearEpoch
};

// The way to a replica, here or elsewhere. Between two calls that return true for one node the way
// there is the same, or Router::on_peer_down was called: an epoch goes one way (R1).
class Outlet {
public:
    virtual ~Outlet() = default;
    // False: no way there now; nothing was sent.
    virtual bool forward(NodeId to, const replica::ForwardHead& head,
                         const std::vector<Departure>& commands) = 0;
    // Asks for run() at the end of this turn.
    virtual void wake_router() = 0;
    // Commands wait for the keyspace of this facet, which does not exist. Repeated while they do.
    virtual void want_keyspace(kv::Facet) {}
};

}  // namespace asterias::router
