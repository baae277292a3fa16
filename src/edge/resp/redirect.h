// edge/resp/redirect.h: the connection that receives the invalidations of another one (CLIENT
// TRACKING with REDIRECT). It may be on any shard of the node.
#pragma once

#include "edge/resp/context.h"

namespace asterias::edge_resp {

// These keys have changed, or nullopt: all keys.
using Invalidation = std::optional<std::vector<Bytes>>;

// Null if this shard has no such connection, or if it has ended.
Client* connection_of(const Gateway& gateway, uint64_t id);
// Does nothing if the protocol of `target` has no way to say it.
void push_invalidation(Client& target, const Invalidation& keys, bool is_redirected);

// Receives the connection that has asked, and the user of the target, or nullopt if there is none.
using TargetSeen = std::function<void(Client&, const std::optional<std::string>&)>;
// Pushes the invalidations to the connection `target` of another shard. `seen` runs later on this
// shard, unless `client` has ended.
void visit_target(Client& client, uint64_t target, std::vector<Invalidation> invalidations,
                  TargetSeen seen);

}  // namespace asterias::edge_resp
