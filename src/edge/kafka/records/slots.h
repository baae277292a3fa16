// edge/kafka/records/slots.h: the partitions that a request names, on their way to the groups of
// logs and back into the response.
#pragma once

#include "edge/kafka/exchange.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

struct Slot {
    std::string_view topic{};  // points into the Slots
    int32_t index = 0;
    kv::Facet group{};  // set by Slots::locate()
    int64_t at = 0;     // the offset or the time that is asked for
    size_t bytes = 0;   // the size of `batches`, or the limit of a fetch or of a list of offsets
    records::Valid batches{};
    std::optional<Numbering> numbering{};  // of the batch of an idempotent producer
    std::vector<topic::Aborted> aborted{};
    topic::Position position{};
    Fault fault{};
    int32_t preferred = -1;  // the broker at which a consumer is to fetch this partition instead

    topic::Partition partition() const { return {std::string(topic), index}; }
    // A batch counts as at least a quarter of its decompressed size. That bounds what a topic with
    // compression.type has to recompress and to write for one command.
    size_t weight() const { return std::max(bytes, batches.inflated_bytes / 4); }
    void take(const topic::Position& answer);
};

// The slots of one command.
struct Share {
    kv::Facet group{};
    std::vector<Slot*> slots{};
    size_t bytes = 0;  // the sum of Slot::weight()

    // The reply is topic::Positions, or an error.
    void take(const kv::Reply& reply) const;
    void refuse(const Fault& fault) const;
};

class Slots {
public:
    // Takes the topics of a request. `fill` copies the rest of an asked partition to its slot. A
    // topic that has an ID but no name is refused with `unnamed`.
    template <typename Topic>
    Slots(std::vector<Topic> asked, auto fill, Code unnamed = Code::UnknownTopicId) {
        topics_.reserve(asked.size());
        for (Topic& one : asked) {
            Named& named = topics_.emplace_back(std::move(one.name), one.partitions.size());
            if constexpr (requires { one.id; }) named.id = one.id;
            for (auto& partition : one.partitions) {
                Slot& slot = all.emplace_back(Slot{.topic = named.name, .index = partition.index});
                fill(partition, slot);
                if (named.is_unnamed()) slot.fault = {unnamed};
            }
        }
    }
    Slots(const Slots&) = delete;

    // Refuses the slots that the user may not use, and those of names that no topic can have.
    // It refuses all if the door has no room for them.
    void check(Exchange& exchange, Action action);
    // Finds the group of each slot without a fault. The exchange must outlive the task.
    port::Task<> locate(Exchange& exchange);
    // Call this after the groups have answered. locate() may have used an outdated guess, so a slot
    // whose group did not know it gets NotLeaderOrFollower if the list of topics names another
    // group. The exchange must outlive the task.
    port::Task<> confirm_unknown(Exchange& exchange);
    // Divides the slots that `wanted` chooses, or else those without a fault. A share ends when it
    // has reached either limit.
    std::vector<Share> shares(size_t slots_max, size_t bytes_max = SIZE_MAX,
                              const std::function<bool(const Slot&)>& wanted = {});
    // Returns the topics of the response. `answer` makes the partition of a slot.
    template <typename Topic>
    std::vector<Topic> respond(auto answer) {
        std::vector<Topic> topics;
        topics.reserve(topics_.size());
        for (size_t next = 0; const Named& named : topics_) {
            Topic& one = topics.emplace_back(named.name);
            if constexpr (requires { one.id; }) one.id = named.id;
            one.partitions.reserve(named.count);
            for (Slot& slot :
                 std::span(all).subspan(std::exchange(next, next + named.count), named.count)) {
                one.partitions.push_back(answer(slot));
            }
        }
        return topics;
    }

    std::vector<Slot> all;

private:
    struct Named {
        std::string name;
        size_t count = 0;  // of its slots
        kafka::Uuid id{};

        bool is_unnamed() const { return id && name.empty(); }
    };
    std::vector<Named> topics_;
};

}  // namespace asterias::edge_kafka
