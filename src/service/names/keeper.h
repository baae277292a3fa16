// service/names/keeper.h: owns a node's copy of the service directory, the shards' views of it, and
// the health checks. It has no timer, subscription or file until the keyspace @names exists.
// Threading: shard 0, except for view().
#pragma once

#include "service/names/follower.h"
#include "wire/admin/findings.h"

namespace asterias::names {

class Keeper {
public:
    // `shards` lists all shards of the node. They must outlive the keeper.
    Keeper(NamesParts parts, const std::vector<port::Shard*>& shards);

    // The returned view may only be used on `shard`.
    View& view(ShardId shard) { return views_[shard.value]; }
    void follow(GroupId group, uint64_t recoveries) { follower_.follow(group, recoveries); }
    void allow(Networks check_networks, Owners address_owners);
    std::vector<admin::Finding> findings() const;
    // The keeper's tasks end within a second of this call.
    void set_paused(bool is_paused);
    void close();

private:
    void tell(DirectoryChanges news);
    void find_in_directory(std::vector<admin::Finding>& found) const;
    admin::Finding finding(admin::FindingCode code, std::string what, std::string next) const;

    const NamesParts parts_;
    SharedCopy copy_;
    std::deque<View> views_;
    CopyFile file_{parts_, copy_};
    Checker checker_{parts_, copy_};
    Follower follower_;
};

}  // namespace asterias::names
