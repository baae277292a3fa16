// service/replica/cleanup/garbage_collector.h: deletes the elements of collections that have lost
// their key. The log says which these are (kv::Space::Garbage), and each replica deletes them by
// itself, a part at a time: no command can see them any more, so replicas need not agree on when
// they go.
//
// A plain SET writes over a key without reading it, and may so leave elements behind that no
// garbage record names. A walk over the collections finds these. It costs a read for each
// collection, so the more there are, the more time and the more new bytes lie between two walks.
// Threading: one shard.
#pragma once

#include <functional>

#include "core/store/record.h"
#include "port/engine.h"
#include "port/scope.h"
#include "port/shard.h"

namespace asterias::replica {

// Returns true if a key holds the collection with this ID.
Result<bool> is_named(port::EngineSnapshot& view, KeyspaceId keyspace, uint16_t database,
                      std::string_view id);

class GarbageCollector {
public:
    // What is passed by reference outlives this.
    GarbageCollector(port::Shard& shard, port::Engine& engine, GroupId group, KeyspaceId keyspace)
        : shard_(shard), engine_(engine), group_(group), keyspace_(keyspace) {}

    // A garbage record was applied.
    void note() { noted_ = true; }
    // An element was applied.
    void note_element(const Bytes& key, size_t value_bytes) {
        bytes_to_walk_ -= static_cast<int64_t>(key.size() + value_bytes);
    }
    // Start run() at a moment when the engine has all that was applied.
    bool is_due(Instant now) const { return keyspace_ && !running_ && (noted_ || wants_walk(now)); }
    // Ends when nothing is left, or soon after `scope` was asked to stop.
    port::Task<> run(const port::Scope& scope, std::function<void(const Error&)> damaged);

private:
    // What a task says when it goes on.
    using Done = port::Task<Result<void>>;
    Done reap(const port::Scope& scope);
    bool wants_walk(Instant now) const { return now >= next_walk_ || bytes_to_walk_ < 0; }
    void plan_walk(int64_t collections);
    Done write(const port::Scope& scope, port::EngineBatch batch);
    Done walk(const port::Scope& scope);

    port::Shard& shard_;
    port::Engine& engine_;
    const GroupId group_;
    const KeyspaceId keyspace_;
    bool noted_ = true;  // what an earlier start left
    bool running_ = false;
    Instant next_walk_;
    int64_t bytes_to_walk_ = 0;
};

}  // namespace asterias::replica
