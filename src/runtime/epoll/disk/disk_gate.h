// runtime/epoll/disk/disk_gate.h: the port::DiskGate of a node.
// 1. Writers pass one at a time, in the order of their arrival.
// 2. A piece is as large as the device takes within a goal for the latency. The time of a piece
//    includes the queue before it, so the pieces shrink if other programs use the disk, too.
// 3. The goal is short while clients wait for small syncs. Otherwise it only keeps turns fair.
// Threading: any thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>

#include "base/time.h"
#include "port/disk_gate.h"

namespace asterias::runtime {

// The size of the pieces, as a function of the times that they took. Pure.
class PieceSize {
public:
    static constexpr size_t kLeast = size_t{256} * 1024, kMost = size_t{4} * 1024 * 1024;
    static constexpr Duration kShortGoal = milliseconds(2), kLongGoal = milliseconds(20);

    size_t bytes(bool is_urgent) const;
    void record(size_t bytes, Duration took);

private:
    double bytes_per_second_ = 100e6;
    Duration quickest_ = milliseconds(1);  // rises slowly, in case the device has changed
};

class Gate final : public port::DiskGate {
public:
    size_t piece_bytes() const override;
    void pass(size_t bytes, const std::function<void()>& write) override;
    void remove(const std::string& path, const std::function<void()>& unlink) override;
    // Reports a sync that did not pass the gate.
    void note_small_sync(Instant now) { small_sync_at_.store(now, std::memory_order_relaxed); }

private:
    mutable std::mutex mutex_;
    std::condition_variable turn_ended_;
    uint64_t next_ticket_ = 0, served_ticket_ = 0;
    PieceSize size_;
    std::atomic<Instant> small_sync_at_;
};

}  // namespace asterias::runtime
