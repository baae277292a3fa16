// service/agent/events.h: the command `event tree|gossip|flood NAME PAYLOAD`. An agent delivers an
// event at most once, and not if it was away when the event was sent. Threading: one shard.
#pragma once

#include "core/spread/broadcast.h"
#include "service/agent/agent.h"
#include "service/agent/calls.h"
#include "wire/members.h"

namespace asterias::agent {

struct Event {
    std::string origin, name, payload;
    WIRE_FIELDS(origin, name, payload)
};

class Events final : public Part {
public:
    using Deliver = std::function<void(const Event&)>;
    // The references outlive this.
    Events(Agent& agent, Ledger& ledger, Deliver deliver);

private:
    void on_datagram(NodeId from, const Bytes& payload) override;
    void tick() override;
    Result<std::string> broadcast(const Words& arguments);
    // Runs `step` on the core of a way, and carries its output.
    void drive(uint8_t way, const auto& step);

    Agent& agent_;
    Ledger& ledger_;
    const Deliver deliver_;
    spread::Tree tree_, flood_;
    spread::Rumor rumor_;
    Counter& delivered_;
};

}  // namespace asterias::agent
