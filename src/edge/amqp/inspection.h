// edge/amqp/inspection.h: reports the connections of one AMQP door to operators, and closes them
// (facet/management/census.h). Threading: an Inspection belongs to one shard at a time.
#pragma once

#include "facet/management/census.h"

namespace asterias::edge_amqp {

// One page, while the shards of a node fill it in turn.
struct Inspection {
    // A page ends at about this size. Looking at a connection or a delivery counts as 32 bytes.
    static constexpr size_t kPageBytes = 256 * 1024, kLookBytes = 32;

    management::Query query;  // `from` advances as the page grows
    management::Page page{};
    size_t bytes = 0;

    bool is_full() const { return bytes >= kPageBytes; }
};

class Inspected {
public:
    // Adds the connections from `query.from` on. Returns false if the page is full before the end.
    virtual bool inspect(Inspection& inspection) = 0;
    // Sets the numbers of connections and channels, which are those of the whole node.
    virtual void count(management::Node& node) const = 0;

protected:
    ~Inspected() = default;
};

}  // namespace asterias::edge_amqp
