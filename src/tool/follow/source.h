// tool/follow/source.h: the Redis that is copied, as any client sees it, and the shards that
// together have its keys.
#pragma once

#include <bitset>
#include <functional>
#include <map>
#include <span>

#include "client/access.h"
#include "core/store/slot.h"
#include "tool/rdb/export.h"

namespace asterias::app::follow {

// The Redis that is copied, as any client sees it.
// Errors: kSourceLost; Conflict if Redis refuses. Threading: one thread.

// Redis cannot be reached for the moment. No error of the cluster has this code.
inline constexpr Errc kSourceLost = Errc::NotFound;
// Redis sends something every ten seconds, unless it is configured otherwise.
inline constexpr Duration kSourceSilenceMost = seconds(60);

// True once the user wants the import to end. Work that gives way to it fails with Cancelled.
using StopAsked = std::function<bool()>;

// redis://[USER[:PASSWORD]@]HOST[:PORT], or rediss:// for TLS.
struct RedisUrl {
    port::Address address;
    std::string user, password;
    bool tls = false;

    // Errors: InvalidArgument, whose text does not repeat the password.
    static Result<RedisUrl> parse(std::string_view text);
};

class Source {
public:
    using Command = RespClient::Command;

    // Does not connect. Errors: InvalidArgument.
    static Result<Source> make(std::string_view url, AccessOptions options, const Caller& caller);
    std::string name() const { return address_.describe(); }
    const port::Address& address() const { return address_; }
    bool has_tls() const { return access_.tls != nullptr; }
    // Returns another node of the same Redis, with the same login.
    Source at(port::Address address) const;

    // Finds out whether the server is a node of a Redis Cluster. Fails for a Sentinel.
    Result<> learn_mode();
    bool is_of_cluster() const { return is_of_cluster_; }

    // For commands that may be sent twice. The replies may be errors.
    Result<std::vector<resp::Value>> ask_all(const std::vector<Command>& commands);
    // An error reply is a failure.
    Result<resp::Value> demand(const Command& command);
    // The offset of its newest write, or nothing if Redis does not tell it.
    Result<std::optional<uint64_t>> offset();
    struct Count {
        uint64_t keys = 0;     // in all databases, with expired keys that are not deleted yet
        uint64_t lasting = 0;  // the keys without a TTL
        bool operator==(const Count&) const = default;
    };
    // Returns nothing if the server reports no exact numbers to this user.
    Result<std::optional<Count>> count();
    // As Link::Cluster::id if it is a node of Asterias.
    Result<std::string> cluster_id();

    // For a connection of the caller's own.
    Result<Socket> connect() const;
    std::optional<Command> login() const;

    std::unexpected<Error> lost(const std::string& why) const;
    // The error for an error reply.
    std::unexpected<Error> refused(std::string_view reply) const;

private:
    Source(port::Address address, Access access)
        : address_(std::move(address)), access_(std::move(access)) {}
    Result<> enter();

    port::Address address_;
    Access access_;
    bool is_of_cluster_ = false;
    std::optional<RespClient> client_;
};

// The servers that together have all keys of a Redis. These are the primaries of a Redis Cluster,
// or else the one server that the user has named.
// Errors: those of Source, and kSlotsMoved. Threading: one thread for each copy.
// Reference: the reply of CLUSTER NODES.

// The streams of two primaries have no common order, so a key that moves cannot be followed.
inline constexpr Errc kSlotsMoved = Errc::AlreadyExists;
std::unexpected<Error> slots_moved(const std::string& sign);

struct Shard {
    std::bitset<kv::kSlots> slots{};
    port::Address primary{};
    std::string epoch{};     // changes with the primary, and when a slot leaves and comes back
    bool is_myself = false;  // the primary is the node that has answered
    std::string moving{};    // a slot that this primary is sending or receiving, or empty

    bool has(std::string_view key) const { return slots[kv::slot_of(key)]; }
    // For a key that the primary has sent. Errors: kSlotsMoved.
    Result<> check_has(std::string_view key) const;
};

struct NodeList {
    std::vector<Shard> shards{};  // in the order of their first slots
    std::vector<port::Address> nodes{};

    // With `prefers_names`, announced host names replace the addresses. Errors: Corrupt.
    static Result<NodeList> parse(std::string_view text, const port::Address& asked,
                                  bool prefers_names);
};

class Shards {
public:
    static Result<Shards> of(Source named);

    bool is_cluster() const { return named_.is_of_cluster(); }
    std::string name() const { return named_.name(); }
    size_t size() const { return list_.shards.size(); }
    const Shard& operator[](size_t index) const { return list_.shards[index]; }
    size_t index_of(std::string_view key) const;
    Source& primary(size_t index) { return source_at(list_.shards[index].primary); }
    // Names the division of the slots, whichever nodes serve them.
    std::string division() const;
    std::string epochs() const;

    // Finds the present primaries. Fails with kSlotsMoved if the division is not the same any more.
    Result<> refresh();
    // Returns a copy with its own connections.
    Shards twin() const { return {named_.at(named_.address()), list_}; }

private:
    Shards(Source named, NodeList list) : named_(std::move(named)), list_(std::move(list)) {}
    Source& source_at(const port::Address& address);
    Result<NodeList> list_at(const port::Address& address);
    Result<NodeList> agreed_list();

    Source named_;
    NodeList list_;
    std::map<port::Address, Source> sources_;
};

// RDB files that are made of the DUMP of keys, for a Redis that refuses PSYNC and for keys in
// doubt. The files are temporary, and have no checksum. Errors: those of Source. Threading: one
// thread.

// Returns the keys of one page, and moves the cursor.
Result<std::vector<KeyName>> scan_page(Source& source, uint64_t database, std::string& cursor);
// All keys and functions, each as of its own moment. A key may occur twice. If the counts of Redis
// have stayed the same, the file announces the number of keys without a TTL.
Result<TransferFile> scan_all(Source& source, const Caller& caller, const StopAsked& stop_asked);
// What the user is told before that. `refusal` is the answer to PSYNC.
std::string scan_warning(std::string_view refusal);

struct Moment {
    std::vector<KeyName> names;
    TransferFile file;    // those of the keys that exist
    std::string history;  // the replication ID, or empty if Redis does not tell it
    uint64_t offset = 0;
};
// Visits the keys in the order of their moments. There can be several moments in a Redis Cluster,
// where a transaction has only one slot.
Result<> dump_keys(Source& source, std::span<const KeyName> keys,
                   const std::function<Result<>(const Moment&)>& visit);

}  // namespace asterias::app::follow
