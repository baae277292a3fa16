// edge/shared/feed/waiting_order.h: the order in which the commands of all shards of a node have
// begun to wait for each key. The commands themselves stay in the Waiters of their shards.
// Threading: any shard.
#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "core/store/command.h"
#include "core/store/record.h"

namespace asterias::edge {

// What a command waits for.
struct Awaited {
    uint16_t database = 0;
    kv::Type type = kv::Type::List;
    Bytes key;
    std::optional<Bytes> group{};  // of XREADGROUP
    // If set, the key is a notification key of this facet. A payload means that nothing is left.
    kv::Facet facet = kv::Facet::None;
    auto operator<=>(const Awaited&) const = default;

    // XREAD takes nothing away, so each change is for all commands of its queue. It has no order.
    bool is_for_all() const { return type == kv::Type::Stream && !group; }
};

class WaitingOrder {
public:
    // The partition of a change, and its revision there. A key moves to ever higher partitions.
    using Moment = std::pair<KeyspaceId, kv::Revision>;
    struct WaitingPlace {
        uint64_t ticket = 0;
        ShardId shard;
        bool takes_one = true;  // element
    };

    // Returns a ticket, which is above all earlier ones.
    uint64_t add(const std::vector<Awaited>& keys, ShardId shard, bool takes_one);
    void remove(const std::vector<Awaited>& keys, uint64_t ticket);
    // The first places of the queue, from the ticket `from` on.
    std::vector<WaitingPlace> front(const Awaited& key, uint64_t from, size_t most) const;

    // Each shard with waiters receives each change of their key. Returns false if another shard has
    // just noted this one, or if no command waits.
    bool note_change(const Awaited& key, Moment moment);
    // The latest moment that was noted, or zeros.
    Moment last_change(const Awaited& key) const;

private:
    struct Queue {
        std::map<uint64_t, WaitingPlace> places;  // by ticket
        Moment changed;
    };

    mutable std::mutex mutex_;
    std::map<Awaited, Queue> queues_;
    uint64_t tickets_ = 0;
};

}  // namespace asterias::edge
