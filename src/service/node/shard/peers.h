// service/node/shard/peers.h: the other nodes as one shard knows them: which ones may connect,
// and which ones are connected. Threading: its shard.
#pragma once

#include <map>
#include <vector>

#include "core/trust/trust.h"
#include "service/node/identity/known_starts.h"
#include "service/node/shard/catalogue_follower.h"
#include "service/node/shard/status.h"

namespace asterias::node {

class Peers {
public:
    // The arguments outlive this object.
    Peers(ShardContext& context, const CatalogueFollower& catalogue)
        : context_(context),
          shard_(context.shard),
          catalogue_(catalogue),
          known_starts_(context.identity.seen) {}

    // Connects to the nodes of the catalogue, and to no others.
    void follow_catalogue();

    // Once the cluster is secure, connections change to TLS one at a time, so that a node never
    // loses all of them at once.
    void replace_plain_link();
    rpc::Standing standing_of(std::string_view key) const;

    // That node says that it is at `address`, which holds until its entry in the catalogue changes.
    void note_address(NodeId node, port::Address address);
    port::Address locate(const catalogue::Member& member) const;
    bool any_moved() const { return !moved_.empty(); }

    // As in rpc::Receiver.
    Result<void> authenticate(NodeId node, Incarnation start, std::string_view key) const;
    Result<void> admit(const rpc::Peer& peer) const;
    Result<void> recognise(const rpc::Peer& peer, const std::vector<Incarnation>& earlier);
    rpc::Receiver::Refusal refuse_incarnation(NodeId node, Incarnation of_cluster) const;
    // Another shard saw this start of another node.
    void note_start(NodeId node, Incarnation start) { known_starts_.note(node, start); }
    Incarnation last_start(NodeId node) const { return known_starts_.last(node); }

    void on_connected(NodeId node);
    void on_disconnected(NodeId node);
    void on_relay_up(NodeId node);
    void on_relay_down(NodeId node);
    // Looks for a relay to each node that owes answers and has fallen silent.
    void relay_around_silent();
    // An idle connection looks well when it is dead. After a probe the node has to answer, or the
    // connection ends within rpc-silence-max.
    void probe(NodeId node);

    const std::map<NodeId, Contact>& contacts() const { return contacts_; }
    bool is_relayed(NodeId node) const { return !relayed_.empty() && relayed_.contains(node); }
    // This node and those that it is connected to, ascending.
    std::vector<NodeId> within_reach() const;
    void report(ShardStatus& status) const;

private:
    ShardContext& context_;
    port::Shard& shard_;
    const CatalogueFollower& catalogue_;
    KnownStarts known_starts_;
    trust::Trust trust_;  // of the catalogue
    Instant next_replacement_;
    std::map<NodeId, Contact> contacts_;
    std::map<NodeId, NodeId> relayed_;  // nodes that are reached through another one, and that one
    std::map<NodeId, std::string> refused_;
    struct Moved {
        catalogue::Address listed;
        port::Address found;
    };
    std::map<NodeId, Moved> moved_;  // nodes that are not where the catalogue has them
};

}  // namespace asterias::node
