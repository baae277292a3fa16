// service/replica/cleanup/leases.h: times the leases of a facet while this replica leads
// (core/store/lease.h).
// 1. Deadlines are in memory, in the time that this node is awake (base/awake.h). A renewal is a
//    read: its round of heartbeats proves that no later leader had begun to count.
// 2. A new leader reads all timers, and gives each its whole time, or what was written down.
// 3. A long lease that is not renewed writes down what is left, once in a third of its time. The
//    next renewal takes that back in the log, before it is answered.
// 4. A lease whose time is up is not renewed by this leader any more.
#pragma once

#include <set>
#include <unordered_map>
#include <unordered_set>

#include "base/awake.h"
#include "core/store/lease.h"
#include "service/replica/apply/applier.h"
#include "service/replica/leader/queue.h"

namespace asterias::replica {

class Leases {
public:
    Leases(Group& group, const Applier& applier, Queue& queue)
        : group_(group), applier_(applier), queue_(queue) {}
    Leases(const Leases&) = delete;
    ~Leases() { forget_all(); }

    // Requires: the replica is ready to lead.
    void follow_catalogue();
    void tick();
    // Nothing is to be done for so long.
    bool may_rest(Duration time) const;
    uint64_t era() const { return era_; }

    // The leader proposes this write of a key.
    void note(const kv::Write& write) {
        if (facet_ != kv::Facet::None) note_in_facet(write);
    }
    // Requires: kv::is_lease_step(). `stored` is the timer, or null.
    kv::Evaluation evaluate(const kv::Command& command, const kv::Record* stored,
                            const kv::Context& context);
    // A revocation of this leader, whose lease has ended or was granted anew since it was queued.
    bool is_outdated(const kv::Command& command) const;
    void lose();

private:
    struct Timed {
        kv::LeaseTimer timer;
        Instant deadline{}, next_look{};
    };

    Instant now() { return clock_.look(group_.now()); }
    void note_in_facet(const kv::Write& write);
    // Begins to time a lease, by its record. Null if that is no timer.
    Timed* begin(const Bytes& id, const kv::Record& record);
    void start_anew(const Bytes& id, Timed& lease);
    void look_at(const Bytes& id, Timed& lease, Instant when);
    bool is_of_earlier_era(const Timed& lease) const;
    void forget(const Bytes& id);
    void forget_all();
    kv::Command revocation(const Bytes& id) const;
    port::Task<> read_timers(uint64_t lead);

    Group& group_;
    const Applier& applier_;
    Queue& queue_;
    kv::Facet facet_ = kv::Facet::None;  // None while it does not lead
    uint64_t generation_ = 0, era_ = 0;  // of the catalogue that was followed
    AwakeClock clock_;
    std::unordered_map<Bytes, Timed> leases_;
    std::set<std::pair<Instant, Bytes>> looks_;
    // The timers are read when the engine has the entries before those that note() has seen.
    enum class Reading : uint8_t { Waits, Runs, Done } reading_ = Reading::Waits;
    LogIndex noted_behind_;
    std::unordered_set<Bytes> ended_;  // since then, while the reading may still find them
    uint64_t lead_ = 0;
    Gauge& timed_ = group_.parts.registry.gauge("asterias_leases",
                                                "Leases that the leaders on this node are timing.");
    Counter& expired_ = group_.parts.registry.counter(
        "asterias_leases_expired_total", "Leases that expired at a leader on this node.");
};

}  // namespace asterias::replica
