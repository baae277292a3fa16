// facet/consumer/epochs/embedded.h: the subscriptions and assignments that classic consumers put
// into JoinGroup and SyncGroup. All versions begin alike, and only that beginning is read.
// Threading: pure functions.
// Reference: ConsumerProtocolSubscription and ConsumerProtocolAssignment in Kafka's schemas.
#pragma once

#include <map>

#include "facet/consumer/epochs/assignors.h"

namespace asterias::consumer::epochs {

using NamedPartitions = std::map<std::string, std::vector<int32_t>>;

struct EmbeddedSubscription {
    Names names{};
    NamedPartitions owned{};  // only a cooperative consumer keeps partitions while it joins
};
struct EmbeddedAssignment {
    NamedPartitions partitions{};
    bool has_user_data = false;
};

// These two return nothing for bad bytes. Empty bytes are an empty assignment.
std::optional<EmbeddedSubscription> read_subscription(const Bytes& bytes);
std::optional<EmbeddedAssignment> read_assignment(const Bytes& bytes);
Bytes write_subscription(const Names& names);
Bytes write_assignment(const NamedPartitions& partitions);

// Leaves out the partitions that `topics` does not have.
Partitions with_ids(const NamedPartitions& partitions, const Topics& topics);

class TopicNames {
public:
    // `topics` outlives this object.
    explicit TopicNames(const Topics& topics);
    // Leaves out the partitions of other topics.
    NamedPartitions of(const Partitions& partitions) const;

private:
    std::map<uint64_t, const std::string*> names_;
};

}  // namespace asterias::consumer::epochs
