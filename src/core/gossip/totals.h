// core/gossip/totals.h: facts about all members that each member learns without a
// collector. The contract is that of core/peer; a tick is one round.
#pragma once

#include <optional>
#include <string_view>
#include <variant>

#include "core/peer/peer.h"

namespace asterias::gossip {

// Exchanges move mass between members, and never change its total.
struct Mass {
    double value = 0;
    double weight = 0;  // each member with a value starts with 1
    double unit = 0;    // one member starts with 1
};
struct Share {
    static constexpr std::string_view kName = "share";
    uint64_t epoch;
    Mass mass;
    double maximum;
    bool is_question;  // it shows the sender's mass, and moves none
};

// Average, sum, count and maximum of the members' values. A message that is lost or duplicated
// changes the total mass, so the result is off until the next epoch.
class Aggregate : public peer::Sender<std::variant<Share>> {
public:
    // PushPull: two members level their masses. PushSum: a member gives half of its mass away.
    enum class Mode : uint8_t { PushPull, PushSum };
    // A member without a value takes part, and does not count.
    Aggregate(NodeId self, Mode mode, std::optional<double> value, peer::Sampler sampler);

    // One member begins an epoch. The others join it with the first message that they receive.
    void begin_epoch();
    void receive(NodeId from, const Message& message);
    void tick();

    double average() const { return mass_.value / mass_.weight; }
    double maximum() const { return maximum_; }
    // None until a part of the unit has arrived.
    std::optional<double> count() const;
    std::optional<double> sum() const;

private:
    void join(uint64_t epoch);
    void add(const Mass& mass, double factor);
    void give_half(NodeId to, const Mass& above);

    Mode mode_;
    std::optional<double> value_;
    peer::Sampler sampler_;
    uint64_t epoch_ = 0;
    Mass mass_;
    double maximum_ = 0;
};

struct Claim {
    uint64_t fitness;
    NodeId member;
    uint32_t lease;  // shrinks with each round and each hop, unless its member renews it
    auto operator<=>(const Claim&) const = default;
    WIRE_FIELDS(fitness, member, lease)
};
struct Claims {
    static constexpr std::string_view kName = "claims";
    std::vector<Claim> claims;
    bool is_reply;
    WIRE_FIELDS(claims, is_reply)
};

// Elects the fittest members as super peers. Members agree eventually, not at every moment, and
// each side of a cut elects its own.
class SuperPeers : public peer::Sender<std::variant<Claims>> {
public:
    static constexpr uint32_t kLease = 32;
    struct Config {
        uint64_t fitness;  // for example from uptime, reachability and bandwidth
        size_t seats;
    };
    SuperPeers(NodeId self, Config config, peer::Sampler sampler);

    void receive(NodeId from, const Message& message);
    void tick();
    void set_fitness(uint64_t fitness) { config_.fitness = fitness; }
    // Frees the seat of a member that is known to be gone, before its lease ends.
    void drop(NodeId member);
    // Fittest first.
    peer::Members elected() const;

private:
    void consider(Claim claim);

    Config config_;
    peer::Sampler sampler_;
    std::vector<Claim> best_;
};

}  // namespace asterias::gossip
