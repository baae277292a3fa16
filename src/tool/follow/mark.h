// tool/follow/mark.h: how far a keyspace has followed Redis, as the keyspace itself stores it.
// Threading: values.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

namespace asterias::app::follow {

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

}  // namespace asterias::app::follow
