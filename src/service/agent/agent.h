// service/agent/agent.h: the host of an agent's parts. It drives SWIM, knows all members, and
// carries datagrams, streams and commands to the parts. Threading: one shard.
#pragma once

#include "core/gossip/totals.h"
#include "core/swim/swim.h"
#include "service/agent/encryption.h"

namespace asterias::agent {

// For each of `members`, those next to it on three rings in random orders. Agents that know the
// same members compute the same graph, so links go both ways and connect all without a message.
std::map<NodeId, peer::Members> links_among(peer::Members members);

class Agent final : public Host {
public:
    // The references outlive the agent.
    struct Surroundings {
        port::Shard& shard;
        port::Mailbox& mailbox;
        port::Cipher& cipher;
        Registry& metrics;
        Log log;
        std::string directory;
        Duration probe_interval;
    };
    // Requires: member_of() has returned `self`.
    Agent(Surroundings around, Member self);

    // Numeric addresses. Each is greeted for as long as no living member has it.
    void join(std::vector<port::Address> seeds);
    void accept(std::unique_ptr<port::Connection> connection);
    // `words` are a command and its arguments.
    void run(Words words, Reply reply);
    // Tells the others that this agent leaves, and closes the parts.
    port::Task<> close();

    // For a part without a channel.
    void attach(Part& part);
    // Spreads another card. Requires: only tags, keys and is_super_peer differ from self().
    void announce(const Member& self);
    // With this agent, and with those that are gone.
    const std::map<NodeId, Member>& members() const { return members_; }
    // Rises with each change of members().
    uint64_t version() const { return version_; }
    // As in links_among().
    const peer::Members& neighbours();
    // A random other living member, or none.
    NodeId sample();

    port::Shard& shard() override { return around_.shard; }
    Log log() const override { return around_.log; }
    Registry& metrics() override { return around_.metrics; }
    const std::string& directory() const override { return around_.directory; }
    const Member& self() const override { return self_; }
    const Member* member(NodeId id) const override;
    const std::vector<NodeId>& living() const override { return living_; }
    void attach(Channel channel, Part& part) override;
    void add_command(std::string name, Command command) override;
    void send(NodeId to, Channel channel, std::string_view payload) override;
    std::unique_ptr<Stream> open(NodeId to, Channel channel) override;

private:
    void post(const port::Address& to, const Bytes& datagram);
    void receive(const port::Address& from, std::string_view datagram);
    void receive_membership(NodeId from, const Bytes& payload);
    bool is_sound(const swim::Update& update) const;
    void flush();
    void note(Member next);
    void probe();
    void tick();
    void greet();

    const Surroundings around_;
    std::map<NodeId, Member> members_;
    Member& self_;
    peer::Members living_;
    std::optional<peer::Members> neighbours_;
    uint64_t version_ = 0, ticks_ = 0, next_complaint_ = 0;
    Prng prng_;
    swim::Core swim_;
    Envelopes envelopes_;
    Streams streams_;
    std::optional<Member> sender_;  // of the datagram that is being handled
    std::vector<port::Address> seeds_;
    std::vector<Part*> parts_;
    std::map<Channel, Part*> channels_;
    std::map<std::string, Command> commands_;
    const std::shared_ptr<bool> is_open_ = std::make_shared<bool>(true);
    port::TimerId probe_timer_, tick_timer_;
    Counter &sent_bytes_, &refused_, &suspicions_, &deaths_;
};

// Elects the two super peers of this agent's site. An agent that reaches the servers is fitter than
// one that does not, and then the one that has started earlier. A super peer says so on its card,
// so that other sites know it too. Threading: one shard.
class Site final : public Part {
public:
    // `agent` outlives this.
    explicit Site(Agent& agent);

    void set_reaches_servers(bool reaches);
    // Whether this agent is the fitter super peer.
    bool speaks() const;
    // The living members of this site that say they are super peers.
    const peer::Members& super_peers() const { return super_peers_; }

private:
    void on_datagram(NodeId from, const Bytes& payload) override;
    void on_member(const Member& member) override { election_.drop(member.id); }
    void tick() override;
    bool is_here(const Member* member) const;
    void flush();

    Agent& agent_;
    const uint64_t seniority_;
    gossip::SuperPeers election_;
    peer::Members others_, super_peers_;
    uint64_t version_ = 0, ticks_ = 0, rounds_elected_ = 0;
};

}  // namespace asterias::agent
