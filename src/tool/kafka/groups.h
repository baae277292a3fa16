// tool/kafka/groups.h: copies committed offsets with their metadata.
// A group may have switched to the cluster already. So its offsets are left as they are if it has
// members there, or has committed a higher offset than the import would write.
// Errors: those of Link. Threading: one thread. The references must outlive the object.
#pragma once

#include "tool/kafka/target.h"

namespace asterias::app::from_kafka {

class GroupCopier {
public:
    GroupCopier(Target& target, Job& job) : target_(target), job_(job) {}

    // Commits the offsets that have changed since the last call, and lists the refused ones in
    // Job::problems. With `renews`, it also commits the unchanged ones, which might expire.
    Result<> copy(const Offsets& wanted, bool renews);
    // Returns the number of groups that have received offsets.
    size_t count() const;

private:
    bool has_gone_on(const Subscription& subscription, const std::map<int32_t, Committed>& wanted,
                     const std::map<int32_t, int64_t>& present) const;

    Target& target_;
    Job& job_;
    Offsets written_;
};

// Returns the name under which the offsets of a group in a topic are listed.
inline Subject subject_of(const Subscription& subscription) {
    return {"offsets", subscription.topic + "/" + subscription.group};
}

}  // namespace asterias::app::from_kafka
