// facet/queue/records.h: the records of the collection in the keyspace @queues, and their keys
// (docs/internals/formats/queues.md). Queues, exchanges and messages have numbers from one counter,
// and no number is given twice.
#pragma once

#include <array>
#include <bit>
#include <string>

#include "base/big_endian.h"
#include "facet/queue/settings.h"

namespace asterias::queue {

// The first byte of an element's own key, and what follows it.
enum class Kind : char {
    Listener = 'a',    // queue, rank, order: each consumer of a queue
    Binding = 'b',     // exchange, words of the pattern, destination, fingerprint
    Content = 'c',     // number
    Definition = 'd',  // queue
    Exchange = 'e',    // number
    Claim = 'f',       // session, number
    Sharers = 'g',     // number of a content: how many messages name it, if several do
    Holder = 'h',      // id
    Inbound = 'i',     // destination, key of the binding
    Consumer = 'k',    // session, number
    Leased = 'l',      // number
    QueueName = 'n',   // full name
    Owned = 'o',       // session, queue
    Parked = 'p',      // session, whether it is counted, turn: consumers that wait for the session
    State = 'q',       // queue
    Shelf = 'r',       // queue, generation, rank, position: ready and delayed messages
    Session = 's',     // id
    Timer = 't',       // time, key of the record that is due then
    Seen = 'u',        // queue, id of deduplication
    Host = 'v',        // name
    ExchangeName = 'x',  // full name
    Idle = 'y',          // queue, rank, order: consumers that may take a message
    Chore = 'z',         // what, subject
};

// An unsigned part is big-endian with the width of its type.
template <typename... Parts>
std::string key_of(Kind kind, const Parts&... parts) {
    constexpr size_t kUsualBytes = 40;
    std::string key;
    key.reserve(kUsualBytes);
    key += static_cast<char>(kind);
    [[maybe_unused]] const auto add = [&key]<typename T>(const T& part) {
        if constexpr (std::is_unsigned_v<T>)
            key.append(std::bit_cast<std::array<char, sizeof(T)>>(std::byteswap(part)).data(),
                       sizeof(T));
        else if constexpr (std::is_same_v<T, Bytes>)
            key += part.view();
        else
            key += part;
    };
    (add(parts), ...);
    return key;
}
template <typename T = uint64_t>
T number_at(std::string_view key, size_t offset) {
    return static_cast<T>(from_big_endian(key.substr(offset, sizeof(T))));
}

struct Number {
    uint64_t value = 0;
    WIRE_FIELDS(value)
};

struct Head {
    uint64_t definitions = 0;  // queues, exchanges, bindings and virtual hosts
    uint64_t last_number = 0;
    uint64_t label = 0;  // the commit time of the head; only a restore makes the two differ
    uint64_t epoch = 0;  // rises with each restore, which ends all holders
    int64_t now_ms = 0, wall_ms = 0;
    uint64_t timers = 0, chores = 0;
    int64_t timed_from_ms = 0;  // no timer is earlier
    int64_t look_ms = 0;        // when the timers have to be looked at
    int64_t armed_ms = 0;       // when the leader runs Call::Timer; 0: never
    int64_t stood_ms = 0;       // the sum of the standstills in now_ms (base/awake.h)

    WIRE_FIELDS(definitions, last_number, label, epoch, now_ms, wall_ms, timers, chores,
                timed_from_ms, look_ms, armed_ms, stood_ms)
};

enum class Origin : uint8_t {
    Implicit,  // a message has made it, and the first declaration replaces its definition
    Created,   // by QUEUE.CREATE, whose settings the first declaration completes
    Declared,
};

// The part of a queue that seldom changes.
struct Definition {
    Bytes name;
    Origin origin = Origin::Implicit;
    uint16_t flags = flag::kDurable;
    Bytes owner{};  // the session of an exclusive queue
    Bytes arguments{};
    Settings settings{};

    WIRE_FIELDS(name, origin, flags, owner, arguments, settings)
};

// The ready messages of one rank. The bounds keep a read away from the many that were deleted.
struct Lane {
    uint16_t rank = 0;
    uint64_t count = 0, first = 0, last = 0;
    WIRE_FIELDS(rank, count, first, last)
};
inline constexpr uint16_t kDelayedRank = UINT16_MAX;
// Messages of a higher priority come first, and within one priority those that have returned.
inline uint16_t rank_of(const Message& message) {
    return static_cast<uint16_t>((UINT8_MAX - message.priority) * 2 + !message.has_returned);
}

struct State {
    uint32_t generation = 0;    // rises with each purge
    std::vector<Lane> lanes{};  // ascending by rank; none is empty
    uint64_t ready = 0, delayed = 0, unacked = 0;
    uint64_t bytes = 0, delayed_bytes = 0;  // of the bodies that wait, and of the delayed ones
    uint64_t consumers = 0, idle = 0;
    uint64_t last_served = 0;  // the order of that consumer
    Bytes active{};            // the key of the single active consumer
    bool is_consumed_alone = false;
    int64_t unused_at_ms = 0;  // its timer, or 0
    uint64_t put = 0, delivered = 0, acked = 0, dead = 0, dropped = 0;
    uint64_t unrouted = 0;  // the delayed messages that are dead letters; it may be too low

    WIRE_FIELDS(generation, lanes, ready, delayed, unacked, bytes, delayed_bytes, consumers, idle,
                last_served, active, is_consumed_alone, unused_at_ms, put, delivered, acked, dead,
                dropped, unrouted)
};

// A message on a shelf. Only the record of a dead letter that could not leave yet has the members
// behind the message. That one is delayed until its next try.
struct Shelved {
    Message message;
    std::optional<Reason> dead_for{};
    uint64_t pause_ms = 0;  // before this try
    WIRE_FIELDS(message, dead_for, pause_ms)
};

struct Leased {
    uint32_t secret = 0;  // a receipt from before a restore does not have it
    Message message;
    int64_t stood_ms = 0;  // of the head, when the timer was set
    WIRE_FIELDS(secret, message, stood_ms)
};

enum class Routing : uint8_t { Direct, Fanout, Topic, Headers };

struct Exchange {
    Bytes name;
    Routing routing = Routing::Direct;
    uint16_t flags = flag::kDurable;
    Bytes arguments{};
    uint64_t bindings = 0;

    WIRE_FIELDS(name, routing, flags, arguments, bindings)
};

struct Binding {
    uint64_t destination = 0;
    bool is_to_exchange = false;
    Bytes pattern, arguments;

    WIRE_FIELDS(destination, is_to_exchange, pattern, arguments)
};

struct Session {
    uint64_t sequence = 0, steps_run = 0;
    std::vector<Outcome> outcomes{};
    uint64_t next_claim = 1, received = 1, oldest = 1;
    uint64_t prefetch = 0, unacked = 0, parked = 0;
    bool is_paused = false, is_closing = false;

    WIRE_FIELDS(sequence, steps_run, outcomes, next_claim, received, oldest, prefetch, unacked,
                parked, is_paused, is_closing)
};

struct Consumer {
    uint64_t queue = 0;
    uint32_t rank = 0;  // falls with its priority
    uint64_t order = 0;
    uint64_t prefetch = 0, unacked = 0;
    bool is_counted = true;
    bool is_idle = false;
    uint64_t parked = 0;  // its turn, or 0

    WIRE_FIELDS(queue, rank, order, prefetch, unacked, is_counted, is_idle, parked)
};

// Work that may be too much for one command. The urgent kinds come first.
enum class Chore : uint8_t {
    Dismiss,  // the consumers of a deleted queue
    Close,    // a session
    Release,  // the sessions of a holder
    Wake,     // the parked consumers of a session
    Serve,    // a queue: hand out its messages, and keep its limits
    Unbind,   // the bindings of a deleted queue or exchange
    Sweep,    // a generation of a queue
};

}  // namespace asterias::queue
