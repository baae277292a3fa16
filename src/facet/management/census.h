// facet/management/census.h: how a gateway asks a node about the connections of its AMQP port
// (docs/internals/formats/identity.md). Connections are not stored, so each node reports its own.
// 1. A node answers with one page, whose work and size are bounded. The gateway repeats the query
//    from Page::next until a page has none.
// 2. A page may end inside a connection or a channel. The next page then begins with the same one,
//    and has the rest of its parts.
// Threading: values.
#pragma once

#include "wire/members.h"

namespace asterias::management {

// What a query asks for. From Connections to Consumers, each includes the one before.
enum class Depth : uint8_t { Node, Connections, Channels, Consumers, Holdings };

// The first part of a node's connections that has not been reported.
struct CensusCursor {
    uint64_t shard = 0, connection = 0, channel = 0;
    uint64_t item = 0;  // the number of a consumer, or a delivery tag

    WIRE_FIELDS(shard, connection, channel, item)
};

struct Query {
    Depth depth = Depth::Connections;
    // Each of these filters is off while it is empty or 0. The first three select connections.
    std::string name{}, user{}, vhost{};
    Bytes queue{};         // selects consumers and holdings by the full name of their queue
    uint64_t message = 0;  // selects holdings by the ID of a message
    // If this is set, the node closes the selected connections with this text.
    std::optional<std::string> closing{};
    std::string host{};  // of the node that is asked; it is part of the names of connections
    CensusCursor from{};

    WIRE_FIELDS(depth, name, user, vhost, queue, message, closing, host, from)
};

struct Consumer {
    std::string tag;
    Bytes queue, arguments;
    bool is_no_ack = false, is_exclusive = false;
    uint64_t prefetch = 0;
    uint64_t timeout_ms = 0;  // 0 for none
    // If the queue has a single active consumer, the ID by which QUEUE.INFO would name this one.
    uint64_t candidate = 0;

    WIRE_FIELDS(tag, queue, arguments, is_no_ack, is_exclusive, prefetch, timeout_ms, candidate)
};

// The unacknowledged messages of Query::queue that one consumer has received.
struct Holding {
    uint64_t consumer = 0;  // 0 for basic.get
    std::string tag;        // empty for basic.get, and after the consumer was cancelled
    uint64_t count = 0;
    uint64_t oldest_id = 0, oldest_ms = 0;  // the message that it has held longest, and how long

    WIRE_FIELDS(consumer, tag, count, oldest_id, oldest_ms)
};

struct Channel {
    uint64_t number = 0;
    bool is_open = true, has_confirms = false, has_transactions = false;
    uint64_t prefetch = 0, consumer_count = 0, unacked = 0, unconfirmed = 0;
    std::vector<Consumer> consumers{};
    std::vector<Holding> holdings{};

    WIRE_FIELDS(number, is_open, has_confirms, has_transactions, prefetch, consumer_count, unacked,
                unconfirmed, consumers, holdings)
};

struct Connection {
    uint64_t node = 0;
    std::string name;  // as in RabbitMQ: "10.0.0.7:41652 -> 10.0.0.1:5672"
    std::string peer, local, user, vhost;
    Bytes properties;  // the client's, as an encoded AMQP table
    bool is_encrypted = false, is_blocked = false;
    int64_t connected_ms = 0;  // since 1970
    uint64_t heartbeat_seconds = 0, frame_bytes_max = 0, channels_max = 0, channel_count = 0;
    // If the query names a queue, only the channels that consume or hold its messages are listed.
    std::vector<Channel> channels{};

    WIRE_FIELDS(node, name, peer, local, user, vhost, properties, is_encrypted, is_blocked,
                connected_ms, heartbeat_seconds, frame_bytes_max, channels_max, channel_count,
                channels)
};

struct Listener {
    std::string door, host;
    uint16_t port = 0;

    WIRE_FIELDS(door, host, port)
};

// The answer to Depth::Node.
struct Node {
    std::string version;
    uint64_t uptime_ms = 0, shards = 0, process = 0, descriptors_max = 0;
    uint64_t memory_bytes = 0, machine_bytes = 0, disk_free_bytes = 0, disk_reserve_bytes = 0;
    bool is_disk_full = false;
    uint64_t connections = 0, channels = 0;
    std::vector<Listener> listeners{};
    // The keyspaces that would lose their majority if this node stopped.
    std::vector<std::string> endangered{};

    WIRE_FIELDS(version, uptime_ms, shards, process, descriptors_max, memory_bytes, machine_bytes,
                disk_free_bytes, disk_reserve_bytes, is_disk_full, connections, channels, listeners,
                endangered)
};

struct Page {
    std::vector<Connection> connections{};
    std::optional<CensusCursor> next{};
    std::optional<Node> node{};

    WIRE_FIELDS(connections, next, node)
};

}  // namespace asterias::management
