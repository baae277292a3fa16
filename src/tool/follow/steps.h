// tool/follow/steps.h: what the cluster has to do for a command of the stream of Redis, and the
// mark that records how far a keyspace has come.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "proto/psync/replication.h"
#include "tool/rdb/export.h"
#include "tool/transfer/transfer_link.h"

namespace asterias::app::follow {

// How far a keyspace has followed Redis, as the keyspace itself stores it.
// Threading: values.

// A place between two commands of the stream of Redis, from which it can be read again.
struct Bookmark {
    std::string history{};  // the replication ID, or empty while the cluster has no whole copy
    uint64_t offset = 0;
    uint64_t database = 0;  // that the stream has selected there
    bool operator==(const Bookmark&) const = default;
};

// Of a step in the stream. A command may become several steps.
struct Position {
    uint64_t offset = 0;  // of the end of its command
    uint64_t part = 0;
    auto operator<=>(const Position&) const = default;
};

struct Mark {
    // These two differ in each transaction that any importer sends.
    uint64_t run = 0, serial = 0;
    Position done{};  // the last step that this keyspace has taken
    // The rest counts only in the keyspace `default`.
    Bookmark resume{};     // all keyspaces have taken all steps before it
    uint64_t layout = 0;   // a checksum of the names of the keyspaces
    std::string source{};  // the address of Redis
    bool operator==(const Mark&) const = default;

    // One line. Requires: `source` is not empty.
    std::string text() const;
    static std::optional<Mark> parse(const std::string& text);
};

// What the cluster has to do for a command of the stream of Redis. The steps of a command depend
// only on the command and the layout, so a later run numbers them alike.
// Threading: pure functions and values.

// The number of the key's keyspace: 0 for `default`, or 1 more than its index in
// Link::Cluster::keyspaces.
size_t lane_of(const Link::Cluster& cluster, std::string_view key);

// A read just before a write. If it answers less than `least`, a key may have expired here before
// it did in Redis.
struct Probe {
    Link::Command words;
    int64_t least = 0;
};

// A write within one keyspace.
struct Step {
    Position at{};  // 0 for a step that is not of the stream
    size_t lane = 0;
    uint64_t database = 0;
    Link::Command words{};  // without them, the step only puts `written` in doubt
    std::vector<KeyName> read{}, written{};
    std::optional<Probe> probe{};
    bool is_joined = false;  // to the step before it, by a command or transaction of Redis

    size_t bytes() const;
};

struct Plan {
    enum class Kind : uint8_t {
        Steps,      // perhaps none
        Flush,      // of `database`, or of all databases if there is none
        Functions,  // `words`, which may be sent twice
        Refused,
    };
    Kind kind = Kind::Steps;
    std::vector<Step> steps{};
    std::optional<uint64_t> database{};
    Link::Command words{};
    // Refused: why. Steps: why the keys are copied from Redis instead, or an empty text.
    std::string reason{};
    std::string name{};  // of the command, in upper case
};

// Reads the commands of a stream in their order.
class Planner {
public:
    // `cluster` outlives it.
    Planner(const Link::Cluster& cluster, uint64_t database)
        : cluster_(cluster), database_(database) {}

    Plan plan(psync::Command command);
    uint64_t database() const { return database_; }
    bool is_in_transaction() const { return is_in_transaction_; }

private:
    Plan plan_named(const std::string& name, psync::Command command);

    const Link::Cluster& cluster_;
    uint64_t database_;
    bool is_in_transaction_ = false;
    bool has_step_in_transaction_ = false;
};

}  // namespace asterias::app::follow
