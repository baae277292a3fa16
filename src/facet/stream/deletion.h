// facet/stream/deletion.h: what the deletion of an entry means for consumer groups, and the
// commands XDELEX, XACKDEL and XNACK.
#pragma once

#include "facet/stream/group.h"

namespace asterias::kv {

enum class Deletion : uint8_t {
    KeepsPending,    // KEEPREF: a deleted entry stays pending
    EndsPending,     // DELREF
    IfAcknowledged,  // ACKED: only if all groups have read the entry, and none has it pending
};
std::optional<Deletion> deletion_named(const Bytes& word);

// All groups of a stream, as one command changes them.
class References {
public:
    // Requires: the stream exists. With Deletion::KeepsPending, no group is read.
    References(Stream& stream, Deletion how);

    // Returns null if there is no such group. The pointer is valid until the next call.
    ConsumerGroup* find(const Bytes& name);
    // Returns false if the entry was not pending in the group, which is one that find() returned.
    bool acknowledge(ConsumerGroup& group, StreamId id);
    // Prepares the deletion of the entry. Returns false if it has to stay.
    bool give_up(StreamId id);
    // Deletes up to `count` entries with ids up to `last`, the oldest first, and returns their
    // number. Requires: the stream has at least `count` such entries.
    uint64_t trim(uint64_t count, StreamId last);
    // Writes the groups that have changed, and returns false if none has.
    bool store();

private:
    bool is_needed(StreamId id) const;
    uint64_t trim_acknowledged(uint64_t count, StreamId last);
    void end_pending_up_to(StreamId last);

    Stream& stream_;
    const Deletion how_;
    std::vector<ConsumerGroup> groups_;
    std::vector<bool> changed_;
};

}  // namespace asterias::kv
