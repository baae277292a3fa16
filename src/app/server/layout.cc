#include "app/server/layout.h"

#include "service/execute/copies.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::app {

edge::Layout layout_of(node::NodeShard& member) {
    const auto known = member.known_catalogue();
    const auto& contacts = member.peers().contacts();
    edge::Layout layout;
    for (const catalogue::Member& one : known->nodes) {
        const auto contact = contacts.find(one.node);
        const bool is_self = one.node == member.context().identity.node;
        const bool is_connected =
            is_self || (contact != contacts.end() && contact->second.connected);
        const bool is_alive = is_self || member.peers().is_relayed(one.node) ||
                              (is_connected && !member.replicas().suspects(one.node));
        layout.nodes.push_back(
            {one.node, node::address_of(one.door), one.peer.port, is_connected, is_alive});
    }
    const router::Router& router = member.router();
    for (const router::Partition& holder : router.catalogue().keyspaces.front().holders())
        layout.runs.push_back(
            {holder.slots, holder.id, router.known_leader_of(holder.group), holder.group});
    layout.generation = known->generation;
    return layout;
}

std::vector<GroupId> groups_in_use(node::NodeShard& member) {
    const router::Catalogue& routes = member.router().catalogue();
    std::vector<GroupId> groups;
    for (const router::Partition& holder : routes.holders())
        if (holder.group && holder.mode != dial::Mode::Ap) groups.push_back(holder.group);
    for (const auto& [facet, holder] : routes.facets)
        if (holder.group) groups.push_back(holder.group);
    return groups;
}

// The first two releases cannot read the question, so it then goes to no group, and fails.
void ask_copies(node::NodeShard& member, GroupId group, Duration within, execute::Completion done) {
    router::Router& router = member.router();
    router.execute_in(router.catalogue().has_transactions ? group : GroupId(),
                      {execute::copies_question(catalogue::keyspace_of(group)), {}, within, {}},
                      std::move(done));
}

}  // namespace asterias::app
