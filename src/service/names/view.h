// service/names/view.h: this node's copy of the service directory, and each shard's view of it.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <shared_mutex>

#include "facet/names/directory.h"
#include "port/shard.h"

namespace asterias::names {

// This node's copy of the service directory. All shards share one copy, because a copy per shard
// would multiply the memory, and forwarding a query to another shard would cost more than answering
// it. Threading: shard 0 writes a page at a time. Every shard reads.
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

// The names of the cluster for one shard, without a request to another node.
// DNS, searches and watches use it. The healthy instances of a name are found like this:
//
//     view.read([&](const Copy& copy) {
//         if (!copy.directory.resolve(path)) return ...;   // follows links
//         const Service* service = copy.directory.service(path.view());
//         ... service->healthy ...
//     });
//
// Threading: its shard. It outlives the gateway of that shard.

// The changes that one step has made in the copy.
struct DirectoryChanges {
    uint64_t first_change = 0, next_change = 0;  // as the directory numbers them
    std::set<std::string> topics{};              // see facet/names/search.h
    bool concerns_all = false;                   // a link has changed
};

class View {
public:
    // Receives an error reply, or an empty text.
    using Refreshed = std::move_only_function<void(const std::string& error)>;

    // `refresh` runs on shard 0, and leads to one call of take_answer().
    View(port::Shard& shard, const SharedCopy& copy, std::function<void()> refresh)
        : shard_(shard), copy_(copy), refresh_(std::move(refresh)) {}

    template <typename Use>
    auto read(Use use) const {
        return copy_.read(use);
    }
    // Calls `done` once, never inside this call. Without an error, the copy then has every change
    // that was acknowledged before this call. The first call in a cluster creates the keyspace.
    void refresh(Refreshed done);
    // From shard 0.
    void take(const DirectoryChanges& news);
    void take_answer(const std::string& error);

    // Waits for the next change with a topic. Create it in the turn in which the copy was read.
    class Watcher {
    public:
        // An empty topic is any change. `wake` is called once, and destroys no other watcher.
        Watcher(View& view, std::string topic, std::function<void()> wake);
        Watcher(const Watcher&) = delete;
        ~Watcher();
        // No change between that read and this number has had the topic.
        uint64_t quiet_until() const { return woken_at_.value_or(view_.next_change_); }

    private:
        friend class View;
        View& view_;
        const std::pair<std::string, uint64_t> place_;
        std::function<void()> wake_;
        std::optional<uint64_t> woken_at_;
    };

private:
    using Watchers = std::map<std::pair<std::string, uint64_t>, Watcher*>;
    void ask();

    port::Shard& shard_;
    const SharedCopy& copy_;
    const std::function<void()> refresh_;
    std::vector<Refreshed> asked_, waiting_;  // one request to shard 0 serves all that wait
    Watchers watchers_;
    uint64_t next_change_ = 0, last_watcher_ = 0;
};

}  // namespace asterias::names
