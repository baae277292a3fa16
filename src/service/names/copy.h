// service/names/copy.h: the names as this node knows them. A node has one copy for all its shards,
// because a copy for each would multiply the memory, and a hop for each query would cost more than
// its answer. Threading: shard 0 writes, a page at a time. Every shard reads.
#pragma once

#include <atomic>
#include <mutex>
#include <shared_mutex>

#include "facet/names/directory.h"

namespace asterias::names {

struct Copy {
    enum class State : uint8_t {
        Missing,  // the node has started, and cannot tell yet what names there are
        Stale,    // it does not follow a leader now
        Current,
    };
    Directory directory{};
    State state = State::Current;
    uint64_t revision = 0;
    uint64_t epoch = 0;  // differs for each start of each node
    Networks check_networks{};
    Owners address_owners{};
};

class SharedCopy {
public:
    // `use` is short, and keeps no pointer into the copy other than an InstancePtr.
    template <typename Use>
    auto read(Use use) const {
        if (is_wanted_.load(std::memory_order_relaxed)) const std::lock_guard behind(gate_);
        const std::shared_lock lock(mutex_);
        return use(copy_);
    }
    // These two only on shard 0, whose own reads need no lock.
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
    // That lock prefers readers, so a flood of them would stop shard 0. They wait here instead.
    mutable std::mutex gate_;
    std::atomic<bool> is_wanted_{false};
    Copy copy_;
};

}  // namespace asterias::names
