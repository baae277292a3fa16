// edge/kafka/slots.h: the partitions that a request names, on their way to the groups of logs and
// back into the response.
#pragma once

#include "edge/kafka/exchange.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

struct Slot {
    Bytes topic{};
    int32_t index = 0;
    kv::Facet group{};  // set by Slots::locate()
    int64_t at = 0;     // the offset or the time that is asked for
    size_t bytes = 0;   // the size of `batches`, or its limit in a fetch
    records::Valid batches{};
    std::optional<Numbering> numbering{};  // of the batch of an idempotent producer
    std::vector<topic::Aborted> aborted{};
    topic::Position position{};
    Fault fault{};

    topic::Partition partition() const { return {topic.str(), index}; }
    void take(const topic::Position& answer);
};

// The slots of one command.
struct Share {
    kv::Facet group{};
    std::vector<Slot*> slots{};
    size_t bytes = 0;

    // The reply is topic::Positions, or an error.
    void take(const kv::Reply& reply) const;
    void refuse(const Fault& fault) const;
};

class Slots {
public:
    // Reads an array of topics with their partitions. `rest` reads what follows each index.
    Slots(kafka::Reader& in, const std::function<void(Slot&)>& rest);

    // Refuses the slots that the user may not use, and those of names that no topic can have.
    // It refuses all if the door has no room for them.
    void check(Exchange& exchange, resp::CommandId command, users::Access access);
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
    // Writes the same array. `rest` writes what follows each index.
    void write(kafka::Writer& out, const std::function<void(const Slot&)>& rest) const;

    std::vector<Slot> all;

private:
    std::vector<std::pair<Bytes, size_t>> topics_;  // with the number of their slots
};

}  // namespace asterias::edge_kafka
