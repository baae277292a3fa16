// service/names/copy.h: this node's copy of the service directory. All shards share one copy,
// because a copy per shard would multiply the memory, and forwarding a query to another shard would
// cost more than answering it. Threading: shard 0 writes a page at a time. Every shard reads.
#pragma once

#include <atomic>
#include <mutex>
#include <shared_mutex>

#include "facet/names/directory.h"

namespace asterias::names {

struct Copy {
    enum class State : uint8_t {
        Missing,  // the node has just started and has not loaded the names yet
        Stale,    // the copy is not receiving updates from a leader
        Current,
    };
    Directory directory{};
    State state = State::Current;
    uint64_t revision = 0;
    uint64_t epoch = 0;  // differs for each start of each node
    Networks check_networks{};
    Owners address_owners{};
    // In a paused restore, the instances are those of another cluster, and must not be contacted.
    bool is_paused = false;
};

class SharedCopy {
public:
    // Calls `use` under the read lock. It must be quick, and may keep no pointer but InstancePtrs.
    template <typename Use>
    auto read(Use use) const {
        if (is_wanted_.load(std::memory_order_relaxed)) const std::lock_guard behind(gate_);
        const std::shared_lock lock(mutex_);
        return use(copy_);
    }
    // Only shard 0 may call the next two functions. Its own reads need no lock.
    template <typename Change>
    void write(Change change) {
        const std::lock_guard gate(gate_);
        is_wanted_ = true;
        const std::lock_guard lock(mutex_);
        is_wanted_ = false;
        change(copy_);
    }
    const Copy& own() const { return copy_; }

private:
    mutable std::shared_mutex mutex_;
    // `mutex_` prefers readers and could starve the writer, so new readers wait at this gate.
    mutable std::mutex gate_;
    std::atomic<bool> is_wanted_{false};
    Copy copy_;
};

}  // namespace asterias::names
