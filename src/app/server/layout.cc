#include "app/server/layout.h"

#include "service/node/identity/keyspaces.h"

namespace asterias::app {

edge::Layout layout_of(node::NodeShard& member) {
    const auto known = member.known_catalogue();
    const auto& contacts = member.peers().contacts();
    edge::Layout layout;
    for (const catalogue::Member& one : known->nodes) {
        const auto contact = contacts.find(one.node);
        const bool is_connected = one.node == member.context().identity.node ||
                                  (contact != contacts.end() && contact->second.connected);
        layout.nodes.push_back({one.node, node::address_of(one.door), one.peer.port, is_connected});
    }
    const router::Router& router = member.router();
    for (const router::Partition& holder : router.catalogue().keyspaces.front().holders())
        layout.runs.push_back({holder.slots, holder.id, router.known_leader_of(holder.group)});
    layout.generation = known->generation;
    return layout;
}

}  // namespace asterias::app
