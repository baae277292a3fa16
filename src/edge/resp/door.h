// edge/resp/door.h: the Redis door of one shard: listens, speaks RESP2 and RESP3, turns requests
// into commands for the strategy behind it and writes the replies back in the order of the
// requests. Contract: a connection's commands are executed in the order sent, many at a time
// (pipelining); its replies keep that order. A connection that does not read its replies is not
// read from beyond Options::pipeline_max and Options::unsent_bytes_max. Threading: one shard.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/log.h"
#include "base/metrics.h"
#include "edge/resp/cursors.h"
#include "edge/resp/records.h"
#include "edge/resp/tuning.h"
#include "edge/shared/call.h"
#include "edge/shared/guard.h"
#include "edge/shared/lifetime.h"
#include "port/engine.h"
#include "port/net.h"
#include "port/shard.h"
#include "proto/resp/parser.h"
#include "proto/resp/reply.h"
#include "service/execute/execute.h"
#include "service/pubsub/messages.h"

namespace asterias::edge_resp {

using edge::Anchor, edge::Guard, edge::kDefaultUser, edge::Timer, edge::Weak;

inline constexpr std::string_view kRedisVersion = "7.0.15";  // whose commands these are

// Whom DEBUG obeys: enable-debug-command.
enum class DebugFor : unsigned char { Nobody, Loopback, Everybody };

struct Options : Live {
    port::Address address;
    size_t connections_max = 10000;                  // maxclients, per shard
    size_t pipeline_max = 10000;                     // unanswered commands of one connection
    size_t unsent_bytes_max = 8 * 1024 * 1024;       // unsent replies of one connection
    size_t replies_bytes_max = 256 * 1024 * 1024;    // of all commands under way, by estimate
    size_t inflight_bytes_max = 256 * 1024 * 1024;   // unanswered commands of all connections
    size_t requests_bytes_max = 256 * 1024 * 1024;   // unfinished requests of all connections
    size_t key_bytes_max = 64 * 1024;                // key-bytes-max
    size_t value_bytes_max = 16 * 1024 * 1024;       // value-bytes-max
    size_t cursors_max = Cursors::kMost;             // scan-cursors-max
    size_t cursors_bytes_max = Cursors::kBytesMost;  // scan-cursors-bytes-max
    uint16_t databases = 16;
    DebugFor debug = DebugFor::Nobody;
    // These outlive the door.
    Guard* guard = nullptr;            // nullptr: it is open
    Parameters* parameters = nullptr;  // nullptr: there is nothing to set
    SharedRecords* records = nullptr;  // of the node; nullptr: this door is all of it
    // How it listens; empty: as its shard's network does. The composition root may know more of
    // listening (TLS) than a door.
    // `Refuse` counts a connection for which there was no room, and returns what it is told.
    using Refuse = std::function<std::string_view()>;
    using Listen = std::function<Result<std::unique_ptr<port::Listener>>(port::Shard&, Refuse,
                                                                         port::AcceptHandler)>;
    Listen listen;
};

// What the process takes of its machine.
struct Process {
    int64_t id = 0;
    std::string system;                                        // as uname says
    uint64_t memory = 0, memory_peak = 0, machine_memory = 0;  // resident bytes; of the machine
    double user = 0, system_time = 0, children_user = 0, children_system = 0;  // seconds of CPU
    port::CacheUse cache;
    // Of the keyspace `default`: its maximum size, 0 for none, and whether keys are evicted then.
    uint64_t keyspace_bytes_max = 0;
    bool evicts = false;

    // As Redis 8.6 calls it.
    std::string_view eviction_policy() const { return evicts ? "allkeys-lru" : "noeviction"; }
};

class Door;

// What a door knows and can of the node around it.
struct About {
    std::string version;
    uint64_t node = 0;
    std::string cluster;
    std::function<std::string()> replication;  // lines "name:value\r\n"; on this shard
    std::function<Process()> process;          // empty: nothing is known of it
    const Counter* expired = nullptr;          // keys that the groups led here found expired
    const Counter* evicted = nullptr;          // keys that they deleted to save space
    pubsub::Messages* messages = nullptr;      // of this shard; null: none are carried
    // The place of a cursor that another door gave, wherever that is. `found` is called once, on
    // this shard, never inside. Errors: NotFound (it is lost), Unavailable. Empty: nobody knows.
    using Found = std::move_only_function<void(Result<Cursors::Place>)>;
    std::function<void(uint64_t cursor, Found found)> find_cursor;
    // Runs it a moment later with each other door of this node that is open, on that one's shard;
    // in the order of the calls. Empty: there are none.
    std::function<void(std::function<void(Door&)>)> other_doors;
};

struct DoorParts;

class Door : private port::TurnHook {
public:
    // Everything passed by reference outlives the door.
    Door(port::Shard& shard, execute::Strategy& strategy, About about, Options options,
         Registry& registry, const Log& log);
    ~Door() override;  // closes all connections

    Result<void> listen();
    // Where it listens, or has listened.
    const port::Address& address() const { return address_; }
    // Listens and reads no more; each connection ends when what it owes is handed to its
    // socket. Calls `ended`,
    // never inside drain(), when the last has ended or `most` has passed; the door may be destroyed
    // there.
    void drain(Duration most, std::function<void()> ended);
    // Runs the commands of another door, in a session that ends with them.
    edge::GiveUp run(edge::Call call, edge::Answered done);
    size_t connections() const;
    void tune(const Live& live);
    // Of a cursor that this door gave; nullopt: it is lost.
    std::optional<Cursors::Place> place_of(uint64_t cursor);

    // For this room only.
    DoorParts& parts() { return *parts_; }
    void remove(uint64_t session);

private:
    void accept(std::unique_ptr<port::Connection> connection);
    void drained();
    void end_idle();
    void on_turn_end() override;

    std::unique_ptr<port::Listener> listener_;
    port::Address address_;
    const std::unique_ptr<DoorParts> parts_;
    uint64_t next_session_ = 1;
    size_t calls_ = 0;  // sessions of run(), which do not count for maxclients
    std::function<void()> drain_ended_;
    Timer drain_timer_, idle_timer_;
};

}  // namespace asterias::edge_resp
