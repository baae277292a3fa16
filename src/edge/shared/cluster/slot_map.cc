#include "edge/shared/cluster/slot_map.h"

#include <algorithm>

#include "base/hash.h"

namespace asterias::edge {
namespace {

constexpr Duration kMapFresh = milliseconds(100);
constexpr Duration kPrimarySettled = seconds(1);

}  // namespace

void SlotMap::refresh() {
    const Instant now = gateway_.now();
    if (!runs_.empty() && now - refreshed_ < kMapFresh) return;
    const Layout layout = gateway_.about.layout();
    take_nodes(layout.nodes);
    std::vector<Run> runs;
    runs.reserve(layout.runs.size());
    for (const Layout::Run& known : layout.runs) {
        const auto leader = std::ranges::find(nodes_, known.leader, &Node::id);
        const bool is_reached = leader != nodes_.end() && leader->is_connected;
        const NodeId primary = is_reached ? known.leader : NodeId(gateway_.about.node);
        const Run* before = runs_.empty() ? nullptr : &run_of(known.slots.first);
        runs.push_back(
            {known, primary, before && before->primary == primary ? before->since : now});
    }
    runs_ = std::move(runs);
    assign_roles();
    generation_ = layout.generation;
    refreshed_ = now;
}

// A node that has just joined, or was just removed, is not in its own catalogue.
void SlotMap::take_nodes(const std::vector<Layout::Node>& known) {
    const NodeId self(gateway_.about.node);
    nodes_.clear();
    for (const Layout::Node& one : known)
        nodes_.push_back({one});
    if (std::ranges::count(nodes_, self, &Node::id) == 0)
        nodes_.push_back({{self, gateway_.redis_address, 0, true}});
    for (Node& one : nodes_) {
        const int port = one.redis.port + gateway_.options.cluster_port_offset;
        one.is_connected = one.is_connected && (port <= UINT16_MAX || one.id == self);
        one.redis.port = static_cast<uint16_t>(port);
        one.redis = gateway_.about.address_for(side_, one.id, one.redis).value_or(port::Address());
    }
    if (side_ == Side::Inside) return;
    std::erase_if(nodes_, [self, own = node(self).redis](const Node& one) {
        return one.id != self && (one.redis.host.empty() || one.redis == own);
    });
}

void SlotMap::assign_roles() {
    std::vector<NodeId> primaries;
    for (Node& one : nodes_)
        if (std::ranges::find(runs_, one.id, &Run::primary) != runs_.end())
            primaries.push_back(one.primary = one.id);
    for (Node& one : nodes_)
        if (!one.primary) one.primary = primaries[one.id.value % primaries.size()];
}

const SlotMap::Node& SlotMap::node(NodeId id) const {
    return *std::ranges::find(nodes_, id, &Node::id);
}

const SlotMap::Run& SlotMap::run_of(uint32_t slot) const {
    return *std::ranges::upper_bound(runs_, slot, {}, [](const Run& run) { return run.slots.end; });
}

std::optional<std::string> SlotMap::redirect(std::string_view key) const {
    const uint32_t slot = kv::slot_of(key);
    const Run& run = run_of(slot);
    if (run.primary.value == gateway_.about.node || gateway_.now() - run.since < kPrimarySettled)
        return std::nullopt;
    const port::Address& to = node(run.primary).redis;
    return "MOVED " + std::to_string(slot) + " " + to.host + ":" + std::to_string(to.port);
}

Share::Share(const SlotMap& map, NodeId node) {
    const NodeId primary = map.node(node).primary;
    const auto is_own = [primary](const SlotMap::Run& run) { return run.primary == primary; };
    if (std::ranges::all_of(map.runs(), is_own)) return;
    has_others_ = is_own(map.runs().front());
    std::string own = has_others_ ? "+" : "";
    for (const SlotMap::Run& run : map.runs()) {
        partitions_[run.partition] = is_own(run);
        if (is_own(run)) own += to_string(run.partition) + " ";
    }
    mark_ = stable_hash(own) | 1;
}

bool Share::has(KeyspaceId keyspace) const {
    const auto found = partitions_.find(keyspace);
    return found == partitions_.end() ? has_others_ : found->second;
}

// The first keyspace stays in the listing, because it is the one that was asked without a name.
execute::Listing Share::narrow(kv::Op op, KeyspaceId asked, kv::Reply& answer,
                               execute::Listing listing) const {
    auto& all = listing.keyspaces;
    if (answer.kind != kv::Reply::Kind::Error && !has(asked ? asked : all.front())) {
        answer.integer = 0;
        answer.items.clear();
        if (op == kv::Op::Scan) answer.items = {kv::Reply::nil(), kv::Reply::list()};
    }
    std::erase_if(
        all, [this, first = all.front()](KeyspaceId one) { return one != first && !has(one); });
    return listing;
}

}  // namespace asterias::edge
