#include "service/cluster/keyspaces/sizer.h"

#include "core/catalogue/nodes.h"
#include "core/site/phase.h"
#include "service/cluster/keyspaces/resharder.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

using catalogue::Catalogue;

constexpr Duration kSizerInterval = seconds(5);
constexpr Duration kSplitAfter = seconds(10), kMergeAfter = seconds(600);

bool follows_use(const Catalogue& known, const catalogue::Keyspace& k) {
    return !k.owner && k.partitions == 0 && may_begin_move(known, k);
}

}  // namespace

port::Task<> Sizer::run() {
    while (!access_.closing()) {
        const CataloguePtr known = access_.catalogue();
        std::vector<KeyspaceId> owners;
        for (const catalogue::Keyspace& k : known->keyspaces)
            if (follows_use(*known, k) && site::expect_primary(*known)) owners.push_back(k.id);
        if (!owners.empty() && co_await access_.leads_system())
            co_await look(known, owners);
        else
            wishes_.clear();
        co_await access_.pause(owners.empty() ? seconds(3600) : kSizerInterval,
                               owners.empty() ? known->generation : UINT64_MAX);
    }
}

std::vector<kv::Slots> Sizer::targets_for(const Catalogue& known, KeyspaceId owner,
                                          const GroupUses& uses) const {
    std::vector<catalogue::PartUse> parts;
    for (const catalogue::Keyspace* holder : known.holders_of(owner)) {
        const auto found = uses.find(holder->group());
        if (found == uses.end() || !found->second.is_weighed) return {};
        const GroupUse& use = found->second;
        parts.push_back({holder->slots, use.bytes, use.load, use.heaviest.percent,
                         use.hottest.empty() ? 0 : use.hottest.front().percent});
    }
    // The other nodes are taken to be like this one.
    const size_t cores = active_nodes(known) * access_.shards().size();
    return targets_by_use(parts, {options_.split_bytes, options_.split_load, cores});
}

port::Task<> Sizer::look(CataloguePtr known, std::vector<KeyspaceId> owners) {
    const GroupUses uses = co_await usage_.read(owners.size() == 1 ? owners[0] : KeyspaceId());
    const std::map<KeyspaceId, Wish> before = std::exchange(wishes_, {});
    for (const KeyspaceId owner : owners) {
        std::vector<kv::Slots> targets = targets_for(*known, owner, uses);
        if (targets.empty()) continue;
        Wish wish{{targets.front().first, targets.back().end}, targets.size() > 1, access_.now()};
        // Under an even load, one partition after the other is the worst.
        if (const auto old = before.find(owner); old != before.end() &&
                                                 old->second.splits == wish.splits &&
                                                 (wish.splits || old->second.moved == wish.moved))
            wish.since = old->second.since;
        if (access_.now() - wish.since < (wish.splits ? kSplitAfter : kMergeAfter))
            wishes_[owner] = wish;
        else
            co_await begin(known, owner, std::move(targets));
    }
}

port::Task<> Sizer::begin(CataloguePtr known, KeyspaceId owner, std::vector<kv::Slots> targets) {
    const auto is_begun = co_await begin_move(access_, known, owner, targets);
    const std::string slots = "keyspace " + known->find(owner)->name + ": slots " +
                              std::to_string(targets.front().first) + " to " +
                              std::to_string(targets.back().end - 1);
    if (!is_begun)
        log_.warn(slots + " cannot move now: " + is_begun.error().context);
    else if (*is_begun && targets.size() > 1)
        log_.info(slots + " are above split-bytes or split-load, and move into " +
                  std::to_string(targets.size()) + " new partitions");
    else if (*is_begun)
        log_.info(slots + " are little used, and move into one partition");
}

}  // namespace asterias::node
