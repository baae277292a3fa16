// service/agent/encryption.h: seals and opens the datagrams and the streams between agents
// (docs/internals/formats/agents.md).
#pragma once

#include <deque>
#include <list>

#include "port/mailbox.h"
#include "port/scope.h"
#include "service/agent/part.h"

namespace asterias::agent {

// Seals and opens datagrams (docs/internals/formats/agents.md).
// A recorded datagram is of no use, without any comparing of clocks: it names the life of its
// recipient, which remembers the latest numbers of each life of a sender. Threading: one owner.
class Envelopes {
public:
    struct Opened {
        NodeId sender;
        uint64_t life;  // of the sender
        Channel channel;
        Bytes payload;
    };

    // Both references outlive this.
    Envelopes(port::Cipher& cipher, const Member& self) : cipher_(cipher), self_(self) {}

    // `recipient` is the receiving agent's `life`, a number that changes at each of its starts.
    // Membership messages must also reach restarted and unknown agents, so on that channel
    // `recipient` is the agent's ID, or 0 for any agent.
    Bytes seal(uint64_t recipient, Channel channel, std::string_view payload);
    // Errors: Unsupported, Corrupt (no key opens it), AlreadyExists (old, or for another agent).
    Result<Opened> open(std::string_view datagram);

private:
    bool is_new(uint64_t life, uint64_t number);

    port::Cipher& cipher_;
    const Member& self_;
    uint64_t last_number_ = 0;
    std::map<uint64_t, std::vector<uint64_t>> latest_;  // ascending numbers, by life
    std::deque<uint64_t> lives_;                        // the oldest first
};

// Makes sealed streams (docs/internals/formats/agents.md). Each side draws a number, and a frame is
// sealed together with both numbers, its direction and its place. So no frame can be repeated, left
// out, or moved into another stream. Threading: one shard.
class Streams {
public:
    using Arrived = std::function<void(NodeId from, Channel, std::unique_ptr<Stream>)>;

    // The references outlive this, and this outlives its streams.
    Streams(port::Shard& shard, port::Cipher& cipher, const Member& self, Arrived arrived);
    ~Streams();

    // `to` is null for an unknown member.
    std::unique_ptr<Stream> open(const Member* to, Channel channel);
    void accept(std::unique_ptr<port::Connection> connection);
    port::Task<> close();

private:
    class Sealed;
    port::Task<> dial(port::Address address, std::weak_ptr<Sealed*> stream);

    port::Shard& shard_;
    port::Cipher& cipher_;
    const Member& self_;
    const Arrived arrived_;
    std::list<std::unique_ptr<Sealed>> unproven_;  // accepted; the oldest first
    port::Scope scope_;
};

}  // namespace asterias::agent
