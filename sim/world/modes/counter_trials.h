// sim/world/modes/counter_trials.h: two trials on one counter. Its value numbers the writes, so the
// value of a read says exactly which acknowledged writes the read has missed.
#pragma once

#include <array>

#include "sim/world/modes/trial.h"

namespace asterias::sim {

// 1. No two increments get one value, and each gets a higher one than was known when it began.
// 2. A read lacks no more than its evidence admits, and the evidence admits no more than was
//    chosen. A read without a bound lacks nothing, not even a value that another read has seen.
// 3. A read with a token lacks nothing that its session has written or read.
class CounterTrial : public Trial {
protected:
    struct Session {
        dial::Token token;
        int64_t newest = 0;
    };
    using Trial::Trial;

    // `acknowledged` is called only after a success. A session outlives the trial's commands.
    void increment(Session* session, std::function<void(const execute::Evidence&)> acknowledged);
    void read(uint32_t machine, dial::Choice choice, Session* session);
    std::string read_last();

private:
    void note(Session* session, int64_t value, const execute::Evidence& evidence);
    uint64_t missed(int64_t value, Duration before) const;

    std::map<int64_t, Duration> acknowledged_;  // by value
    int64_t newest_ = 0;                        // in any reply that had no bound
    int64_t possible_ = 0;                      // increments that were not refused
    NodeId leader_;                             // of the latest increment
};

// Many reads with ages, lags and tokens, in the mode `cp`.
class BoundedTrial final : public CounterTrial {
public:
    BoundedTrial(Cluster& cluster, const WorldSpec& world)
        : CounterTrial(cluster, world, milliseconds(10)) {}

private:
    node::KeyspaceChange creation() const override { return {}; }
    void step() override;
    std::string conclude() override { return read_last(); }

    std::array<Session, 4> sessions_;
};

// An acknowledged write is on the disk of every copy that is not excused. Halfway through the
// faults one copy is switched off. Later it is excused, and then writes have to go on without it.
class SyncTrial final : public CounterTrial {
public:
    SyncTrial(Cluster& cluster, const WorldSpec& world)
        : CounterTrial(cluster, world, milliseconds(40)) {}

private:
    node::KeyspaceChange creation() const override { return {.mode = dial::Mode::Sync}; }
    void step() override;
    std::string conclude() override;

    void write();
    void excuse(std::vector<NodeId> nodes);
    std::vector<uint32_t> copies() const;

    Duration loss_at_ = kNever;
    std::optional<uint32_t> lost_;
    bool may_be_excused_ = false;
    Duration last_written_{};  // when the latest acknowledged write began
};

}  // namespace asterias::sim
