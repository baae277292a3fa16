// service/stream/moment_taker.h: takes the moments while this node leads `system`
// (docs/internals/adr/0094-stream-of-changes.md), and plays this node's part in each moment.
// 1. Every node pauses its leaders, and reports the ends of their logs.
// 2. PostgreSQL's positions are read.
// 3. Every node resumes its leaders, and reports those that confirm (service/replica/stream).
// 4. The moment counts if each group that may hold keys in the catalogue of that moment was
//    reported before step 2, and was confirmed by the same node with the same index.
// Threading: shard 0.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "service/cluster/calls.h"
#include "service/stream/calls.h"
#include "service/stream/local_source.h"

namespace asterias::stream {

class MomentTaker {
public:
    // Adds its handlers to `calls`. The referenced objects outlive this one.
    MomentTaker(node::ClusterAccess& access, node::CallTable& calls, Registry& registry, Log log);

    // Runs until the node closes.
    port::Task<> run();
    void set_wal_source(WalSource& wal) { wal_ = &wal; }
    WalSource* wal_source() const { return wal_; }
    bool believes_to_lead() const;

private:
    using Reports = std::map<NodeId, NodeReport>;
    struct Gathering;
    struct Step {
        std::string_view call;
        MomentStep request;
        // Once these groups are reported, other nodes are awaited only until `grace` has passed.
        std::vector<GroupId> needed;
        Duration grace, within;
    };
    // What the pauses of one attempt have yielded.
    struct Attempt {
        Reports paused{}, confirmed{};
        std::vector<WalPosition> wal{};
        int64_t paused_at_ms = 0;  // by the clock of this node, while all leaders were paused
        Duration pause{};
        bool was_slow = false;  // the limit of the pause may have been too short
        GroupId leaderless{};
    };

    port::Task<Term> leading_term();
    port::Task<> lead();
    port::Task<> begin_timeline();
    port::Task<Attempt> pause_all(uint64_t number);
    port::Task<Result<Moment>> conclude(uint64_t number, Attempt attempt);
    port::Task<Reports> gather(Step step);
    port::Task<> gather_one(std::shared_ptr<Gathering> gathering, NodeId node,
                            std::string_view call, Bytes payload, Duration within);
    void note_outcome(Result<Moment> moment, const Attempt& attempt);
    void keep(Moment moment);

    port::Task<Result<Bytes>> answer_step(bool pauses, Bytes payload);
    port::Task<Result<Bytes>> answer_moments(Bytes payload);
    Result<Bytes> answer_status() const;

    node::ClusterAccess& access_;
    Registry& registry_;
    const Log log_;
    WalSource* wal_ = nullptr;
    Duration limit_;      // of a pause
    uint64_t begun_ = 0;  // the number of the last attempt
    size_t hurried_ = 0;  // callers that wait for a fresh moment
    std::deque<Moment> moments_;
    size_t moments_bytes_ = 0;
    MomentStatus status_;
    std::optional<Instant> newest_at_;  // set while it leads
};

}  // namespace asterias::stream
