#include "edge/kafka/records/appends.h"

#include "base/hash.h"
#include "edge/kafka/records/slots.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

// Further refusals are not kept, and a batch may overtake them as in Kafka.
constexpr size_t kRefusalsKept = topic::kCallPartitionsMax;

}  // namespace

struct Appends::Bundle {
    Share share;
    std::vector<Request*> requests{};
    std::optional<Store::Sent> sent{};

    bool takes(const Share& more, const Request& request) const {
        return share.slots.size() + more.slots.size() <= kAppendedMax &&
               share.bytes + more.bytes <= kAppendBytes &&
               requests[0]->timeout == request.timeout &&
               requests[0]->may_overtake == request.may_overtake;
    }
};

void Appends::send(const Share& share, Request& request) {
    auto known = groups_.find(share.group);
    if (known == groups_.end())
        known = groups_.emplace(share.group, Group{store_.new_stream()}).first;
    Group& group = known->second;
    if (group.open && !group.open->takes(share, request)) close(group);
    if (!group.open) {
        group.open = std::make_shared<Bundle>(Share{share.group});
        scope_.spawn("kafka.append", await_reply(group.open));
    }
    Share& all = group.open->share;
    all.slots.insert(all.slots.end(), share.slots.begin(), share.slots.end());
    all.bytes += share.bytes;
    group.open->requests.push_back(&request);
    ++request.owed;
}

void Appends::close(Group& group) {
    const std::shared_ptr<Bundle> bundle = std::move(group.open);
    const Request& first = *bundle->requests[0];
    topic::Append append{.may_overtake = first.may_overtake, .producer_kept_ms = producer_kept_ms_};
    append.items.reserve(bundle->share.slots.size());
    for (const Slot* slot : bundle->share.slots)
        append.items.push_back({slot->partition(), slot->batches});
    std::vector<kv::Command> one;
    one.push_back(command_of(bundle->share.group, append));
    bundle->sent.emplace(store_, std::move(one), group.stream, first.timeout);
}

// The bundle stays open until the work that is ready on this shard has run.
port::Task<> Appends::await_reply(std::shared_ptr<Bundle> bundle) {
    port::Shard& shard = store_.gateway().shard;
    port::Signal is_due(shard);
    shard.post([&is_due] { is_due.notify(); });
    co_await is_due.wait();
    if (!bundle->sent) close(groups_.at(bundle->share.group));
    const std::vector<kv::Reply> replies = co_await bundle->sent->replies();
    bundle->share.take(replies.front());
    for (Request* request : bundle->requests)
        if (--request->owed == 0) request->answered.notify();
}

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
