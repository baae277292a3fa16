// edge/kafka/records/refusals.h: the batches of idempotent producers that one connection has lately
// had refused. A partition that has forgotten a producer takes any sequence number from it. So only
// the door can keep a batch from overtaking a refused one, which librdkafka would report as
// delivered.
// Threading: a value.
#pragma once

#include <map>

#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

// An idempotent producer has at most five requests under way, and some of other APIs.
inline constexpr uint64_t kRequestsUnderWay = 8;

// Where a batch stands among those of its producer.
struct Numbering {
    records::Producer producer;
    int32_t sequence = 0;
};

// `request` is the number of a request on the connection.
class Refusals {
public:
    void add(const topic::Partition& partition, const Numbering& batch, uint64_t request);
    // The partition has stored a batch of the producer, and checks the order itself from now on.
    void forget(const topic::Partition& partition, const Numbering& batch) {
        first_.erase(key_of(partition, batch));
    }
    // Whether the producer may have sent the batch before it learned of an earlier refusal.
    bool has_one_before(const topic::Partition& partition, const Numbering& batch,
                        uint64_t request) const;
    bool empty() const { return first_.empty(); }

private:
    struct First {
        int32_t sequence = 0;
        uint64_t request = 0;
    };
    static uint64_t key_of(const topic::Partition& partition, const Numbering& batch);

    std::map<uint64_t, First> first_;
    uint64_t swept_at_ = 0;
};

}  // namespace asterias::edge_kafka
