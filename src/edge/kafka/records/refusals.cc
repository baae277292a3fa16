#include "edge/kafka/records/refusals.h"

#include "base/hash.h"

namespace asterias::edge_kafka {
namespace {

// Further refusals are not kept, and a batch may overtake them as in Kafka.
constexpr size_t kRefusalsKept = topic::kCallPartitionsMax;

}  // namespace

uint64_t Refusals::key_of(const topic::Partition& partition, const Numbering& batch) {
    return stable_hash(members::encode(partition).str() + std::to_string(batch.producer.id) + " " +
                       std::to_string(batch.producer.epoch));
}

void Refusals::add(const topic::Partition& partition, const Numbering& batch, uint64_t request) {
    if (std::exchange(swept_at_, request) != request)
        std::erase_if(first_, [request](const auto& one) {
            return one.second.request + kRequestsUnderWay < request;
        });
    if (first_.size() < kRefusalsKept && !has_one_before(partition, batch, request))
        first_[key_of(partition, batch)] = {batch.sequence, request};
}

bool Refusals::has_one_before(const topic::Partition& partition, const Numbering& batch,
                              uint64_t request) const {
    const auto found = first_.find(key_of(partition, batch));
    if (found == first_.end() || found->second.request + kRequestsUnderWay < request) return false;
    // Sequence numbers go on with 0 behind the largest number of 31 bits.
    const int64_t distance = (int64_t{batch.sequence} - found->second.sequence) & INT32_MAX;
    return distance > 0 && distance < INT32_MAX / 2;
}

}  // namespace asterias::edge_kafka
