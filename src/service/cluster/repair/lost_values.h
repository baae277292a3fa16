// service/cluster/repair/lost_values.h: tells `asterias why` which records and files have a value
// that no replica can read. A group's leader reports them. Threading: shard 0.
#pragma once

#include "service/cluster/access.h"

namespace asterias::node {

class LostValues {
public:
    // `access` outlives this object.
    explicit LostValues(ClusterAccess& access) : access_(access) {}

    // `shards` list at least the faulty replicas. The owners of their lost values are looked up in
    // the background, because that may read the list of all files.
    void follow(const std::vector<ShardStatus>& shards);
    std::vector<Finding> findings() const;

private:
    struct Lost {
        std::vector<Bytes> keys;
        std::vector<Bytes> named_keys{};
        std::string owners{};
    };
    const Feature* feature_of(GroupId group) const;
    port::Task<> name(GroupId group, std::vector<Bytes> keys);

    ClusterAccess& access_;
    std::map<GroupId, Lost> lost_;
    bool is_naming_ = false;
};

}  // namespace asterias::node
