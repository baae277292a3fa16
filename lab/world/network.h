// lab/world/network.h: one run of an experiment: members that exchange whole messages in the
// virtual time of a sim::World.
//
//   1. A message takes kLatency, unless a fault delays it. Computing and storing take no time.
//   2. It is lost if, when it is due, either end is down or a cut lies between them.
//   3. Every message is counted, and enters the hash of the report.
// Threading: none; one owner.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "core/peer/peer.h"
#include "lab/world/report.h"

namespace asterias::lab {

// The conditions of an experiment, read from what a user has typed.

// Shares from 0 to 1; 0 means that the fault does not happen.
struct Faults {
    double crash = 0, cut = 0, churn = 0;         // of the members
    double loss = 0, duplicate = 0, reorder = 0;  // of the messages

    bool any() const { return *this != Faults(); }
    bool operator==(const Faults&) const = default;
};

// The shares of faults that are named without one.
inline constexpr Faults kUsualFaults{
    .crash = 0.2, .cut = 0.4, .churn = 0.2, .loss = 0.05, .duplicate = 0.05, .reorder = 0.2};

struct Quorums {
    uint32_t n = 3, r = 2, w = 2;
};

struct Settings {
    size_t members = 0;
    uint64_t seed = 1;
    Faults faults;
    bool faults_named = false;  // also by "none"
    Quorums quorums;
    std::string commands;  // the text that `calm` judges
    bool record = false;
};

// "crash=30%,loss", "all" or "none". `allowed` lists the names that the experiment takes.
Result<Faults> parse_faults(std::string_view text, std::string_view allowed);
std::string describe(const Faults& faults);
// "10000", "10,000", "10_000" or "10k".
Result<uint64_t> parse_count(std::string_view option, std::string_view text);
// "3,2,2"
Result<Quorums> parse_quorums(std::string_view text, size_t members);

}  // namespace asterias::lab

namespace asterias::sim {
class World;
}

namespace asterias::lab {

inline constexpr Duration kLatency = milliseconds(10);
inline constexpr Duration kTick = milliseconds(100);  // of the protocols that keep copies
inline constexpr NodeId kFirst{1};

inline std::string name_of(NodeId member) { return "n" + to_string(member); }

// An experiment while it runs.
struct Lab {
    Settings settings;
    Report report;
};

class Network {
public:
    using Action = std::move_only_function<void()>;
    // The time that a message takes, or none if it is lost.
    using Link =
        std::function<std::optional<Duration>(NodeId from, NodeId to, std::string_view kind)>;

    // `lab` outlives the network, and receives its hash and recording at the end.
    Network(Lab& lab, std::string title, size_t members);
    Network(Lab& lab, std::string title) : Network(lab, std::move(title), lab.settings.members) {}
    ~Network();

    const peer::Members& members() const { return members_; }
    // The members that are up and on the side of `member`.
    peer::Members reached_by(NodeId member) const;
    peer::Members living() const;
    bool up(NodeId member) const { return !down_[member.value]; }
    bool reaches(NodeId from, NodeId to) const;
    Prng& prng() { return prng_; }
    NodeId any_of(const peer::Members& members) { return members[prng_.below(members.size())]; }
    // This share of the members, at least one, in random order and without `spared`.
    peer::Members draw(double share, NodeId spared = kFirst);

    Duration now() const;
    void after(Duration delay, Action action);
    void run_for(Duration duration);

    void send(NodeId from, NodeId to, std::string_view kind, Action deliver);
    uint64_t sent() const { return sent_; }
    uint64_t sent(std::string_view kind) const;
    // The messages that `action` sends, and all that follow from them, count in traced().
    void trace(Action action);
    uint64_t traced() const { return traced_; }

    void crash(const peer::Members& victims);
    void revive(NodeId member);
    // An empty side ends the cut.
    void cut(const peer::Members& side);
    // Loss, duplicates and reordering, from now on.
    void disturb(const Faults& faults) { faults_ = faults; }
    // Those, and the crashes and the cut, among random members other than the first.
    void inflict(const Faults& faults);
    void set_link(Link link) { link_ = std::move(link); }

    void show(NodeId member, std::string_view state);
    void note(std::string_view text);
    void check(std::string rule, Violation violation, bool promised = true);

private:
    // A timer has no sender.
    struct Due {
        Action action;
        replay::Flight flight{};
        bool traced = false, repeats = false;
    };

    void schedule(Duration delay, Due due);
    void run(Due& due);
    bool happens(double chance) { return chance > 0 && prng_.chance(chance); }

    Lab& lab_;
    std::string title_;
    std::unique_ptr<sim::World> world_;
    Prng prng_;
    peer::Members members_;
    std::vector<bool> down_, cut_off_;
    Faults faults_;
    Link link_;
    std::map<Duration, std::vector<Due>> due_;  // one event of the world for each instant
    std::map<std::string_view, uint64_t> kinds_;
    uint64_t sent_ = 0, traced_ = 0;
    bool tracing_ = false;
    std::optional<replay::Recording> recording_;
};

}  // namespace asterias::lab
