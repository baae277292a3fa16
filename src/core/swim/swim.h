// core/swim/swim.h: membership by SWIM, with the refinements of Lifeguard.
//
// In each period a member pings one other member, directly and then through three helpers. A
// silent member becomes a suspect, and is declared dead unless it refutes that in time with a
// higher incarnation. News travels on the pings and their answers. Lifeguard adds:
//   1. Local health: a member that misses answers from its helpers too probes more slowly.
//   2. A suspicion starts with a long timeout, which shrinks with each independent accuser.
//   3. A ping to a suspect carries the suspicion, so that the suspect can refute it at once.
// Beyond Lifeguard, each member pings a suspect itself before it declares it dead. After a cut,
// gossip is too crowded to bring every refutation to all in time.
//
// A ping also carries a digest of the roster. If that differs although gossip has ended, the
// receiver reads the differing parts of the sender's roster, page by page. So members join, too.
//
// The contract is that of core/peer.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <set>
#include <string_view>
#include <variant>

#include "base/bytes.h"
#include "core/peer/peer.h"
#include "core/swim/limits.def"

namespace asterias::swim {

inline constexpr size_t kCardBytesMax = 800;
inline constexpr size_t kUpdatesBytesMax = 1200;  // in one message

enum class State : uint8_t { Alive, Suspect, Dead, Left };

struct Update {
    NodeId member;
    Incarnation incarnation;
    State state = State::Alive;
    NodeId accuser;  // the member that raised the suspicion, if the state is Suspect
    Bytes card;      // the member's own metadata for this incarnation

    bool is_gone() const { return state >= State::Dead; }
    size_t bytes_max() const { return 33 + card.size(); }
    WIRE_FIELDS(member, incarnation, state, accuser, card)
};

// One member's view of all members, and the updates that it still has to spread.
//
// Invariants:
//   1. A higher incarnation wins. Within an incarnation, left wins over dead, suspect and alive.
//   2. The queue holds only the newest state of a member, so it is bounded by their number.
//   3. Dead and left members count in no digest, and are not added if they are unknown. So each
//      member may forget them independently.
// Threading: none; one owner.
class Roster {
public:
    // `founders` is sorted, and the same on all members. Only differences from it are stored.
    explicit Roster(std::shared_ptr<const peer::Members> founders)
        : founders_(std::move(founders)) {}

    size_t size() const { return founders_->size() + joined_.size(); }
    NodeId at(size_t index) const;
    bool knows(NodeId member) const;
    Update of(NodeId member) const;
    // Returns true if the update was new to this roster.
    bool apply(const Update& update);
    // Queues an applied update for gossip, or a known suspicion with another accuser.
    void spread(const Update& update);
    // Requires: `members` is sorted, and has only dead or left members that are not founders.
    void forget(const peer::Members& members);

    // Returns the updates that were sent least often. Each update is returned O(log size()) times.
    std::vector<Update> gossip(size_t bytes_max);
    bool quiet() const { return queue_.empty(); }

    // Members with the same view have equal digests. digests() has one for each bucket of members.
    uint64_t digest() const;
    std::vector<uint64_t> digests() const { return {digests_.begin(), digests_.end()}; }
    // Returns one message of updates for members above `after` in differing buckets, or none.
    std::vector<Update> differences(const std::vector<uint64_t>& digests, NodeId after) const;

private:
    struct Entry {
        Update update;
        uint32_t sent = 0;
    };

    std::shared_ptr<const peer::Members> founders_;
    peer::Members joined_;
    std::map<NodeId, Entry> entries_;
    std::set<std::pair<uint32_t, NodeId>> queue_;  // ordered by Entry::sent
    std::array<uint64_t, 32> digests_{};
};

inline constexpr uint32_t kPeriodTicks = 5;

struct Ping {
    static constexpr std::string_view kName = "ping";
    uint64_t probe, digest;
    std::vector<Update> updates;
    WIRE_FIELDS(probe, digest, updates)
};
struct Ack {
    static constexpr std::string_view kName = "ack";
    uint64_t probe;
    std::vector<Update> updates;
    WIRE_FIELDS(probe, updates)
};
struct PingFor {
    static constexpr std::string_view kName = "ping request";
    uint64_t probe;
    NodeId target;
    WIRE_FIELDS(probe, target)
};
struct Nack {
    static constexpr std::string_view kName = "nack";
    uint64_t probe;
    WIRE_FIELDS(probe)
};
struct Read {
    static constexpr std::string_view kName = "read";
    NodeId after;
    std::vector<uint64_t> digests;
    WIRE_FIELDS(after, digests)
};
struct Page {
    static constexpr std::string_view kName = "page";
    NodeId after;
    std::vector<Update> updates;
    WIRE_FIELDS(after, updates)
};

class Core : public peer::Sender<std::variant<Ping, Ack, PingFor, Nack, Read, Page>> {
public:
    // A member that is not among the founders announces itself to them.
    Core(NodeId self, std::shared_ptr<const peer::Members> founders, bool lifeguard, Prng prng);

    void receive(NodeId from, const Message& message);
    void tick();

    // Begins a later incarnation with this card. Requires: at most kCardBytesMax.
    void announce(Bytes card, Incarnation at_least);
    // To join, the driver sends this to an address whose member it does not know.
    Message greeting() const;
    // Tells some members. The core takes no further input.
    void leave();
    // Forgets and returns the members that have been gone for so long. Requires: no founders.
    peer::Members forget(uint64_t gone_ticks);

    const Roster& roster() const { return roster_; }
    [[nodiscard]] std::vector<Update> take_changes() { return std::exchange(changes_, {}); }

private:
    struct Probe {
        uint64_t id = 0;
        NodeId target;  // or 0 once it has answered
        uint64_t ask_helpers_at = 0, ends_at = 0;
        peer::Members silent_helpers;
    };
    struct Relay {
        NodeId asker;
        uint64_t probe, since;
    };
    struct Suspicion {
        uint64_t since;
        peer::Members accusers;
        uint64_t last_calls = 0;
    };

    struct Reading {
        NodeId source, after;  // no source once it has ended
        uint64_t asked_at = 0, attempts = 0;
    };

    void on(NodeId from, const Ping& ping);
    void on(NodeId from, const Ack& ack);
    void on(NodeId from, const PingFor& request);
    void on(NodeId from, const Nack& nack);
    void on(NodeId from, const Read& read);
    void on(NodeId from, const Page& page);

    size_t others_living() const { return roster_.size() - gone_.size() - 1; }
    void accuse(NodeId member, State state);
    void read_from(NodeId source);
    void ask_for_page();
    void call(NodeId member);
    void call_one_gone();
    void refute(const Update& update);
    NodeId next_target();
    void begin_probe();
    void ask_helpers();
    void end_probe();
    uint64_t ping(NodeId target);
    std::vector<Update> news_for(NodeId member);
    void learn(const Update& update, bool spreads = true);
    void change_slowness(int by);
    uint64_t timeout_ticks(const Suspicion& suspicion) const;

    Roster roster_;
    bool lifeguard_;
    Prng prng_;
    uint64_t now_ = 0, last_probe_ = 0;
    int slowness_ = 1;  // multiplies the timeouts of a probe
    size_t cursor_ = 0, stride_ = 1, left_in_pass_ = 0;
    Probe probe_;
    std::map<uint64_t, Relay> relays_;
    std::map<NodeId, Suspicion> suspicions_;
    std::map<NodeId, uint64_t> gone_;  // since this tick
    NodeId last_called_;
    Reading reading_;
    std::vector<Update> changes_;
};

}  // namespace asterias::swim
