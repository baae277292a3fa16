#include "service/rpc/versions.h"

#include <algorithm>
#include <string>

namespace asterias::rpc {
namespace {

std::string name_of(const Party& party) { return "node " + to_string(party.node); }

std::string protocols_of(const Party& party) {
    const Versions& versions = party.versions;
    const std::string newest = std::to_string(versions.protocol_max);
    if (versions.protocol_min == versions.protocol_max) return "protocol " + newest;
    return "protocols " + std::to_string(versions.protocol_min) + " to " + newest;
}

}  // namespace

Result<uint64_t> agree(const Party& self, const Party& peer, uint64_t released_level) {
    const bool is_peer_earlier = peer.versions.protocol_max < self.versions.protocol_max;
    const Party& earlier = is_peer_earlier ? peer : self;
    const Party& later = is_peer_earlier ? self : peer;
    if (earlier.versions.protocol_max < later.versions.protocol_min)
        return fail(Errc::Conflict, name_of(earlier) + " runs an earlier version of asterias (" +
                                        protocols_of(earlier) + ") than " + name_of(later) + " (" +
                                        protocols_of(later) +
                                        "). Start the same version on all nodes");
    if (peer.versions.level < released_level)
        return fail(Errc::Conflict,
                    name_of(peer) +
                        " runs an earlier version of asterias, which cannot read what the cluster "
                        "stores since asterias upgrade finalize. Start it with the version of " +
                        name_of(self));
    return earlier.versions.protocol_max;
}

}  // namespace asterias::rpc
