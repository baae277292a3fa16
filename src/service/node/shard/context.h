// service/node/shard/context.h: what all parts of a shard share. Threading: that shard.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "port/engine.h"
#include "port/scope.h"
#include "port/shard.h"
#include "port/values.h"
#include "service/node/identity/identity.h"
#include "service/node/shard/options.h"
#include "service/rpc/call.h"

namespace asterias::node {

class NodeShard;
using NodeShards = std::vector<std::unique_ptr<NodeShard>>;

// The node above its shards. All on shard 0.
class NodeEvents {
public:
    virtual ~NodeEvents() = default;
    // Answers a Call by name. `answer` is called once, there, unless the node closes.
    virtual void on_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer) = 0;
    // A start of another node was seen for the first time.
    virtual void on_peer_start(NodeId node, Incarnation start) = 0;
    // Another node refuses this one for good.
    virtual void on_disowned(NodeId by, std::string why) = 0;
    // `replica` is about to be held here: `noted` is called once, there, when that is durable in
    // the identity (Identity::held), or with the disk's error: then it is not known whether it is.
    virtual void on_held(GroupId group, ReplicaId replica,
                         std::function<void(Result<void>)> noted) = 0;
    // The same for Identity::catalogue.
    virtual void keep_catalogue(Bytes catalogue, std::function<void(Result<void>)> noted) = 0;
    // Makes the bulk engine unless it is open, and calls `opened` once, there.
    virtual void open_bulk_engine(std::function<void(Result<port::Engine*>)> opened) = 0;
    // The disks beside the data directory that have packs of the bulk engine.
    virtual std::vector<port::ValueDisk> pack_disks() const = 0;
    // Shard 0 knows a newer catalogue.
    virtual void on_catalogue() = 0;
    // A partition that this node leads claims more of the size limit of its keyspace.
    virtual void on_claim(GroupId) {}
    // Commands wait for the keyspace of this facet.
    virtual void on_keyspace_wanted(kv::Facet facet) = 0;
};

// The node outlives its shards, and a shard outlives its parts.
struct ShardContext {
    // Of the node.
    port::Shard& shard;
    const Identity& identity;
    const Options& options;
    port::Engine& engine;
    port::Engine* bulk_engine;  // null until this shard knows of one
    const NodeShards& shards;   // all of the node, filled before the first message
    NodeEvents& node;
    Registry& registry;
    Log log;
    // Of the shard. A part must not use these in its constructor.
    router::Router& router;
    rpc::Endpoint& endpoint;
    port::Scope& scope;
    Counter& bad_bodies;
    bool closing = false;

    // The shard on which a group lives.
    ShardId home_of(GroupId group) const { return ShardId(group.value % shard.shard_count()); }
    bool is_home_of(GroupId group) const { return home_of(group) == shard.id(); }
    // Use the result only on that shard.
    NodeShard& sibling(ShardId id) const { return *shards[id.value]; }
};

}  // namespace asterias::node
