// facet/mqtt/records.h: what the keyspace @mqtt stores (docs/internals/formats/mqtt.md). Routing
// and delivery read each record by its whole key, so they never walk over deleted ones.
#pragma once

#include "facet/mqtt/calls.h"
#include "facet/mqtt/limits.def"

namespace asterias::mqtt {

// With the rest of the key, and the value if it is not the struct of the same name.
enum class Table : char {
    Holder = 'h',        // holder
    Online = 'o',        // holder, session: Number, the session
    Client = 'c',        // client id: Number, the session
    Session = 's',       // session
    Inbox = 'i',         // session
    Entry = 'e',         // session, number
    Receipt = 'p',       // session, packet id of QoS 2 that awaits its PUBREL: Number
    Subscription = 'f',  // session, filter
    Branch = 'n',        // parent, level
    Member = 'm',        // branch, slot
    Slot = 'l',          // branch, session: Number
    Kept = 'r',          // topic
    Body = 'b',          // body: Message
    Uses = 'u',          // body: Number
    Feeds = 'd',
};
using kv::key_of;

struct Head {
    uint64_t last_number = 0, feeds_version = 0;
    uint64_t sessions = 0, connected = 0, subscriptions = 0, waiting = 0, retained = 0, dropped = 0;
    uint64_t overflowing = 0;  // the last session that has dropped a message
    int64_t overflow_ms = 0;

    WIRE_FIELDS(last_number, feeds_version, sessions, connected, subscriptions, waiting, retained,
                dropped, overflowing, overflow_ms)
};

struct Number {
    uint64_t value = 0;

    WIRE_FIELDS(value)
};

struct Holder {
    uint64_t node = 0, sequence = 0;
    Bytes report{};
    std::optional<uint64_t> released_to{};  // set when it has ended: a cursor in Table::Online

    WIRE_FIELDS(node, sequence, report, released_to)
};

struct Session {
    std::string client{}, user{};
    uint64_t node = 0;
    int64_t since_ms = 0;  // when the client came or went
    uint32_t expiry_s = 0, will_delay_s = 0;
    std::optional<Message> will{};

    WIRE_FIELDS(client, user, node, since_ms, expiry_s, will_delay_s, will)
};

// The part of a session that changes often. It outlives the session until that is swept away.
struct Inbox {
    uint64_t holder = 0, link = 0;  // 0 while the client is away
    uint64_t first = 0, next = 0;
    uint64_t repeated_below = 0;  // earlier links may have sent these entries
    uint64_t entries = 0, bytes = 0, dropped = 0;
    uint64_t receipts = 0, subscriptions = 0, filter_bytes = 0;
    bool has_ended = false;
    std::string swept_to{};

    WIRE_FIELDS(holder, link, first, next, repeated_below, entries, bytes, dropped, receipts,
                subscriptions, filter_bytes, has_ended, swept_to)
};

inline bool is_full(const Inbox& inbox) {
    return inbox.entries >= kWaitingMax || inbox.bytes >= kWaitingBytesMax;
}

// A message, or the number of a body that lies apart, once for all its uses.
struct Content {
    std::optional<Message> message{};
    uint64_t body = 0, bytes = 0;
    int64_t stored_ms = 0;

    WIRE_FIELDS(message, body, bytes, stored_ms)
};

struct Entry {
    Content content{};
    Manner manner{};
    std::string group{};  // the key of the branch of a shared subscription
    bool is_received = false;

    WIRE_FIELDS(content, manner, group, is_received)
};

// A retained message.
struct Kept {
    Content content{};
    uint64_t number = 0, payload_bytes = 0;
    uint8_t qos = 0;
    bool expires = false;

    WIRE_FIELDS(content, number, payload_bytes, qos, expires)
};

struct Subscription {
    Options options{};
    uint64_t number = 0;                       // retained messages with higher ones came live
    std::optional<std::string> replay_from{};  // a key of Table::Kept

    WIRE_FIELDS(options, number, replay_from)
};

// A level of the tree of filters, or a group that shares the filter of its parent.
struct Branch {
    uint64_t id = 0;
    uint64_t uses = 0;     // subscriptions here and below
    uint64_t members = 0;  // their slots have no gaps
    uint64_t turn = 0;     // of a group
    bool has_plus = false, has_hash = false;

    WIRE_FIELDS(id, uses, members, turn, has_plus, has_hash)
};

// A session, or a group with the id and the key of its branch.
struct Member {
    uint64_t id = 0;
    Options options{};
    std::string group{};

    WIRE_FIELDS(id, options, group)
};

}  // namespace asterias::mqtt
