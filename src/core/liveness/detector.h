// core/liveness/detector.h: the failure detector of one node. Every node sends every other one a
// beat at a fixed interval, and a node whose beats stop for its time-out is suspected.
//
// 1. The time-out is the interval plus four times the longest recent delay, within Timing's bounds.
//    Delays are beats that came late, and ticks that came late on either node.
// 2. A delay counts half after kHalfLife. A delay of Timing::outage or more is a failure, and does
//    not count. Neither do the delays of the next kSettling, in which connections are made again.
// 3. The time-out is the longest one for the first kWarmUpBeats of a start of that node, for
//    kSettling after a failure, and for kRegret after a suspicion that proved wrong.
// 4. While this node stands still it receives nothing, so that time is no silence of the others.
// 5. A node is suspected until its first beat.
// Threading: none; one owner, which tells it the time.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::liveness {

inline constexpr Duration kHalfLife = seconds(30);
inline constexpr Duration kRegret = seconds(600);
inline constexpr Duration kSettling = seconds(2);
inline constexpr uint64_t kWarmUpBeats = 20;

struct Timing {
    Duration tick = milliseconds(20);
    Duration beat_interval = milliseconds(100);
    Duration timeout_min = milliseconds(250);  // equal to timeout_max: it does not adapt
    Duration timeout_max = milliseconds(600);
    Duration outage = milliseconds(900);
};

struct Beat {
    Incarnation start;    // of the sender
    uint64_t faults = 0;  // in that start: replicas that stopped, and threads that hung
    Duration delay{};     // the longest of its ticks since the beat before
};

struct Verdict {
    NodeId node;
    // False: the node is no longer suspected, has started again, or has reported a fault.
    bool suspected = false;
    Duration silence{}, timeout{};  // both 0 for a node that never sent a beat
    bool operator==(const Verdict&) const = default;
};

class Detector {
public:
    Detector(Timing timing, Instant now) : timing_(timing), last_input_(now) {}

    // The other nodes of the cluster. A suspicion ends with the node's membership.
    void watch(const std::vector<NodeId>& nodes);
    // A beat of a node that is not watched is ignored.
    void receive(Instant now, NodeId from, const Beat& beat);
    // Every Timing::tick, unless doze() has allowed a longer pause.
    void tick(Instant now);
    // Call this after tick(). Returns true if the next tick may come at `until`, because no verdict
    // can be due before then.
    bool doze(Instant until);
    [[nodiscard]] std::vector<Verdict> take_verdicts();

    // For the next beat of this node.
    Duration take_own_delay();
    Duration timeout_of(NodeId node) const;

private:
    // The longest recent delay.
    class Peak {
    public:
        void note(Instant now, Duration delay);
        Duration at(Instant now) const;

    private:
        Duration delay_{};
        Instant seen_;
    };
    struct Peer {
        Beat last;
        uint64_t beats = 0;
        Instant heard;
        bool suspected = true;
        Peak peak;
        Instant settles_until, regretted_until;
    };

    void advance(Instant now);
    void learn(Peer& peer, Duration gap, Duration delay);
    Duration timeout_of(const Peer& peer) const;

    const Timing timing_;
    Instant clock_;  // leaves out the time in which this node stood still
    Instant last_input_;
    std::optional<Instant> last_tick_;  // the time that a node takes to start is no delay
    Duration pause_ = timing_.tick;     // that is expected before the next tick
    Peak own_peak_;
    Duration unreported_delay_{};
    std::map<NodeId, Peer> peers_;
    std::vector<Verdict> verdicts_;
};

}  // namespace asterias::liveness
