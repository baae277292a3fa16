// app/faults/faulty_shard.h: a shard whose network, disk and wall clock obey a plan.
// Monotonic time is not changed. Threading: as for port::Shard.
#pragma once

#include <memory>
#include <utility>

#include "app/faults/disk.h"
#include "app/faults/network.h"
#include "app/faults/plan.h"
#include "port/shard.h"

namespace asterias::faults {

class FaultyShard final : public port::Shard, port::Clock {
public:
    // The references outlive this object, which outlives its connections and files.
    FaultyShard(port::Shard& inner, Wires& wires)
        : inner_(inner), net_(inner, plan_, wires), disk_(make_faulty_disk(inner, plan_)) {}

    void obey(Plan plan) {
        plan_ = std::move(plan);
        net_.obey();
    }

    ShardId id() const override { return inner_.id(); }
    port::Clock& clock() override { return *this; }
    port::Timers& timers() override { return inner_.timers(); }
    port::Entropy& entropy() override { return inner_.entropy(); }
    port::Net& net() override { return net_; }
    port::Disk& disk() override { return *disk_; }
    void post(port::Callback fn) override { inner_.post(std::move(fn)); }
    void submit(ShardId to, port::Callback fn) override { inner_.submit(to, std::move(fn)); }
    size_t shard_count() const override { return inner_.shard_count(); }
    void compute(port::Callback work, port::Callback done) override {
        inner_.compute(std::move(work), std::move(done));
    }
    void add_turn_hook(port::TurnPhase phase, port::TurnHook& hook) override {
        inner_.add_turn_hook(phase, hook);
    }
    void remove_turn_hook(port::TurnHook& hook) override { inner_.remove_turn_hook(hook); }
    port::LoopLoad loop_load() const override { return inner_.loop_load(); }
    void fatal(const char* why) override { inner_.fatal(why); }

private:
    Instant now() const override { return inner_.clock().now(); }
    WallTime wall() const override {
        return {inner_.clock().wall().micros + plan_.clock_shift / microseconds(1)};
    }
    Stopwatch stopwatch() const override { return inner_.clock().stopwatch(); }

    port::Shard& inner_;
    Plan plan_;
    FaultyNet net_;
    const std::unique_ptr<port::Disk> disk_;
};

}  // namespace asterias::faults
