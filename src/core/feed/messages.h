// core/feed/messages.h: the subscription channel between the gateway of a shard and the leader of
// a group (docs/internals/formats/feed.md). A stream lasts for one leadership at most. Its messages
// are numbered in both directions, and the side that misses one ends the stream.
#pragma once

#include <variant>

#include "core/feed/event.h"

namespace asterias::feed {

// Changes the filters of a stream. Without changes it keeps the stream alive.
struct Subscribe {
    uint64_t serial = 0;  // 1 opens the stream
    std::vector<Filter> removed{}, added{};
    bool operator==(const Subscribe&) const = default;
};

// Asks for the events in [from, until). Requires: the stream has reached `until`.
struct Replay {
    uint64_t ticket = 0;
    Filter filter;
    Position from, until;
    bool operator==(const Replay&) const = default;
};

// Committed events, in order.
struct Update {
    uint64_t serial = 0;
    // From `next` on, the stream has every event for the filters of the Subscribe with this serial.
    uint64_t confirmed = 0;
    Position next;
    bool has_history = false;
    Events events{};
    bool operator==(const Update&) const = default;
};

struct Replayed {
    enum class Status : uint8_t {
        Done = 1,       // `events` are all in [from, next)
        Compacted = 2,  // the history begins behind `from`
        NoHistory = 3,
    };
    uint64_t ticket = 0;
    Status status = Status::Done;
    Position next{};
    Events events{};
    bool operator==(const Replayed&) const = default;
};

// The leader does not have this stream, or this node does not lead.
struct Lost {
    NodeId leader;  // a hint, or 0
    bool operator==(const Lost&) const = default;
};

struct Message {
    GroupId group;
    uint64_t stream = 0;  // drawn by the gateway
    std::variant<Subscribe, Replay, Update, Replayed, Lost> body;
    bool operator==(const Message&) const = default;

    bool is_for_leader() const { return body.index() < 2; }
};

Bytes encode(const Message& message);
// Keys and values are slices of `bytes`. Errors: Corrupt.
Result<Message> decode_message(const Bytes& bytes);

}  // namespace asterias::feed
