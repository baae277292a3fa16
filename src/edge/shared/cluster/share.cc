#include "edge/shared/cluster/share.h"

#include <algorithm>

#include "base/hash.h"

namespace asterias::edge {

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
