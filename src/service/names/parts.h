// service/names/parts.h: what the parts of this module share. Threading: shard 0.
#pragma once

#include "base/log.h"
#include "base/metrics.h"
#include "port/scope.h"
#include "service/execute/execute.h"
#include "service/names/view.h"

namespace asterias::feed {
class Channel;
}
namespace asterias::router {
class Router;
}

namespace asterias::names {

// The references outlive the module, and the scope is closed before the module is destroyed.
struct NamesParts {
    port::Shard& shard;
    port::Scope& scope;
    router::Router& router;
    feed::Channel& channel;
    Registry& registry;
    Log log;
    NodeId self;
    uint64_t start;         // differs for each start of this node
    std::string directory;  // of the node
    size_t checks_running_max;

    // Unlike a command of a client, this never creates the keyspace.
    void ask(GroupId group, execute::Request request, execute::Completion done) const;
};

// How far a copy has come. Revisions can be compared only if the other two are the same.
struct Position {
    uint64_t recoveries = 0;  // changes when the cluster is recovered
    uint64_t lineage = 0;
    uint64_t revision = 0;  // 0: everything has to be read
    bool operator==(const Position&) const = default;
};

// A timer that is cancelled when it is started again or destroyed.
class Alarm {
public:
    Alarm(port::Shard& shard, std::function<void()> ring)
        : timers_(shard.timers()), ring_(std::move(ring)) {}
    Alarm(const Alarm&) = delete;
    ~Alarm() { cancel(); }

    bool is_set() const { return static_cast<bool>(id_); }
    void set(Duration delay) {
        cancel();
        id_ = timers_.after(std::max(delay, Duration()), [this] {
            id_ = {};
            ring_();
        });
    }
    void cancel() {
        if (id_) timers_.cancel(std::exchange(id_, {}));
    }

private:
    port::Timers& timers_;
    const std::function<void()> ring_;
    port::TimerId id_{};
};

}  // namespace asterias::names
