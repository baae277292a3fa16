// runtime/sim/node.h: one machine of a World and the process on it. Internal to this room.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/time.h"
#include "runtime/sim/kernel.h"
#include "runtime/sim/shard.h"

namespace asterias::sim {

// A node's clocks as a function of virtual time.
// Monotonic and wall clock of one machine. They run on one oscillator with a constant rate error,
// which may change (set_drift); the wall clock may be stepped. Integer arithmetic only.
class NodeClock {
public:
    // `origin` is what the monotonic clock shows at virtual time 0: arbitrary, so that Instants of
    // two nodes never happen to compare.
    NodeClock(Instant origin, Duration wall_offset, int64_t drift_ppm)
        : base_local_(origin), origin_(origin), wall_offset_(wall_offset), ppm_(drift_ppm) {
        CHECK(drift_ppm >= -900'000, "a clock runs forwards");
    }

    Instant local(Instant virtual_now) const {
        const int64_t elapsed = (virtual_now - base_virtual_).count();
        return base_local_ + Duration(elapsed + scaled(elapsed, ppm_, kMillion));
    }
    // The earliest virtual time at which local() shows `deadline` or later.
    Instant when_shows(Instant deadline) const {
        const int64_t local_left = (deadline - base_local_).count();
        Instant at = base_virtual_ + Duration(scaled(local_left, kMillion, kMillion + ppm_));
        while (local(at) >= deadline)
            at -= Duration(1);
        while (local(at) < deadline)
            at += Duration(1);
        return at;
    }
    WallTime wall(Instant shown) const {
        constexpr int64_t kStartMicros = 1'767'225'600'000'000;  // 2026-01-01 00:00 UTC
        // Before 1970 no kernel goes.
        return {
            std::max<int64_t>(kStartMicros + ((shown - origin_) + wall_offset_).count() / 1000, 0)};
    }
    void set_drift(Instant virtual_now, int64_t ppm) {
        CHECK(ppm >= -900'000, "a clock runs forwards");
        base_local_ = local(virtual_now);
        base_virtual_ = virtual_now;
        ppm_ = ppm;
    }
    void step_wall(Duration by) { wall_offset_ += by; }

private:
    static constexpr int64_t kMillion = 1'000'000;
    static int64_t scaled(int64_t value, int64_t numerator, int64_t denominator) {
        return static_cast<int64_t>(static_cast<__int128>(value) * numerator / denominator);
    }

    Instant base_virtual_{}, base_local_, origin_;
    Duration wall_offset_;
    int64_t ppm_;
};

struct Node {
    NodeIndex index;
    std::string name;
    NodeOptions options;
    NodeClock clock;
    Prng prng;  // of the node's own draws: entropy, disks

    uint32_t epoch = 1;  // counts the lives of the process
    bool up = false;
    bool powered = true;  // the machine answers packets, even without a process
    Instant paused_until{};
    bool no_files = false;  // out of file descriptors: outlives the process

    // Set when the process is doomed, before it is torn down: from then on nothing that its code
    // does has an effect.
    bool crashed = false;
    CrashKind crash_kind = CrashKind::Kill;
    Farewell farewell = Farewell::Drawn;
    uint64_t crash_countdown = 0;  // in crash points; 0: not armed
    CrashKind armed_kind = CrashKind::Kill;
    std::string fatal_reason;

    std::vector<std::unique_ptr<SimShard>> shards;
    std::shared_ptr<void> inhabitant;

    bool paused(Instant now) const { return now < paused_until; }
};

// Dooms the process of `node` from inside or outside its code; World tears it down as soon as none
// of its code is on the stack.
void doom(Kernel& kernel, Node& node, CrashKind kind, Farewell farewell);
// One more place where the process may die has been reached. True if it died here.
bool crash_point(Kernel& kernel, Node& node, Fault where);

}  // namespace asterias::sim
