// service/names/keeper.h: the names on one node: its copy, the views of its shards, and the health
// checks. Until the keyspace @names exists, it has no timer, subscription or file.
// Threading: shard 0, except for view().
#pragma once

#include "service/names/follower.h"
#include "wire/admin/findings.h"

namespace asterias::names {

class Keeper {
public:
    // `shards` are all of the node, and outlive it.
    Keeper(Parts parts, const std::vector<port::Shard*>& shards);

    // Use the result only on that shard.
    View& view(ShardId shard) { return views_[shard.value]; }
    // As Follower::follow().
    void follow(GroupId group, uint64_t recoveries) { follower_.follow(group, recoveries); }
    void allow(Networks check_networks, Owners address_owners);
    std::vector<admin::Finding> findings() const;
    // Its tasks end within a second.
    void close();

private:
    void tell(News news);
    void find_in_directory(std::vector<admin::Finding>& found) const;
    admin::Finding finding(admin::FindingCode code, std::string what, std::string next) const;

    const Parts parts_;
    SharedCopy copy_;
    std::deque<View> views_;
    CopyFile file_{parts_, copy_};
    Checker checker_{parts_, copy_};
    Follower follower_;
};

}  // namespace asterias::names
