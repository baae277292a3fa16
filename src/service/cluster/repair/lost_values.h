// service/cluster/repair/lost_values.h: tells `asterias why` which records and files have a value
// that no replica can read, and how many values this node has repaired. A group's leader reports
// its lost values. Threading: shard 0.
#pragma once

#include "service/cluster/access.h"

namespace asterias::node {

class LostValues {
public:
    // Both arguments outlive this object.
    LostValues(ClusterAccess& access, const Registry& registry)
        : access_(access), registry_(registry) {}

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
    const Registry& registry_;
    int64_t repaired_ = 0;  // values
    Instant repaired_at_;
    std::map<GroupId, Lost> lost_;
    bool is_naming_ = false;
};

}  // namespace asterias::node
