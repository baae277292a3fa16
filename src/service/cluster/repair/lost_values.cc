#include "service/cluster/repair/lost_values.h"

#include "base/text.h"
#include "core/catalogue/units.h"
#include "core/site/phase.h"
#include "service/node/shard/status.h"

namespace asterias::node {

const Feature* LostValues::feature_of(GroupId group) const {
    const std::string keyspace = keyspace_name(*access_.catalogue(), group);
    const Feature* feature = access_.features().of(catalogue::unit_of(keyspace));
    return feature && feature->find_owners ? feature : nullptr;
}

void LostValues::follow(const std::vector<ShardStatus>& shards) {
    const int64_t repaired = registry_.sum("asterias_repair_values_total");
    if (std::exchange(repaired_, repaired) < repaired) repaired_at_ = access_.now();
    auto before = std::exchange(lost_, {});
    for (const ShardStatus& shard : shards)
        for (const replica::Status& held : shard.groups) {
            if (held.raft.role != raft::Role::Leader || held.lost_values.empty()) continue;
            Lost& lost = lost_[held.group] = std::move(before[held.group]);
            lost.keys = held.lost_values;
            if (lost.keys != lost.named_keys && !is_naming_ && feature_of(held.group))
                access_.scope().spawn("node.name_lost_values", name(held.group, lost.keys));
        }
}

port::Task<> LostValues::name(GroupId group, std::vector<Bytes> keys) {
    constexpr size_t kOwnersNamed = 10;
    std::vector<Bytes> elements;
    elements.reserve(keys.size());
    for (const Bytes& key : keys)
        elements.push_back(key.suffix(kv::kElementPrefixBytes));
    is_naming_ = true;
    const auto owners = co_await feature_of(group)->find_owners(access_, elements);
    is_naming_ = false;
    if (!owners || !lost_.contains(group)) co_return;
    lost_[group].named_keys = std::move(keys);
    lost_[group].owners = owners->empty() ? "" : ": " + join_first(*owners, kOwnersNamed);
}

std::vector<Finding> LostValues::findings() const {
    constexpr std::string_view kAtStandby =
        "Do not delete this data at the primary, which has its own copies. "
        "Remove this standby, and set it up again on empty directories.";
    const bool is_standby = site::is_standby(site::phase_of(*access_.catalogue()));
    std::vector<Finding> found;
    for (const auto& [group, lost] : lost_)
        if (const Feature* feature = feature_of(group))
            found.emplace_back(FindingCode::ValuesLost, access_.self(), group,
                               keyspace_name(*access_.catalogue(), group),
                               "some data is damaged on all replicas" + lost.owners,
                               "All other data is served. " +
                                   std::string(is_standby ? kAtStandby : feature->after_loss));
    found = admin::about_applications(std::move(found));
    if (repaired_ > 0 && access_.now() - repaired_at_ < std::chrono::hours(24))
        found.emplace_back(FindingCode::RepairFinished, access_.self(), GroupId(), "",
                           "since its start, the node has fetched " + std::to_string(repaired_) +
                               " of its batches and chunks again, because it could not read them",
                           "Check the disk of the machine. The node's log names the files.");
    return found;
}

}  // namespace asterias::node
