// edge/kafka/records/intake.h: bounds the bytes of the batches that a shard has sent to a group.
// Further Produce requests wait here in turn, and their connections are not read meanwhile. So the
// queue of the leader stays short, and a fetch or the creation of a topic does not wait behind a
// flood.
// A request may also wait for another group, which is stalled. So if no request ends for
// kStuckAfter, those that are under way no longer count.
// Threading: one shard.
#pragma once

#include <deque>

#include "base/byte_window.h"
#include "edge/shared/lifetime.h"
#include "port/sync.h"

namespace asterias::edge_kafka {

class Intake {
public:
    static constexpr Duration kStuckAfter = milliseconds(500);

    // `shard` outlives this object.
    Intake(port::Shard& shard, size_t bytes_max)
        : shard_(shard), window_(bytes_max), stuck_(shard) {}

    // The place of one request. It must outlive the task of wait().
    class Ticket {
    public:
        Ticket(Intake& intake, size_t bytes)
            : intake_(intake), bytes_(bytes), turn_(intake.shard_) {}
        Ticket(const Ticket&) = delete;
        ~Ticket() {
            if (epoch_ == intake_.epoch_) {
                intake_.bytes_ -= bytes_;
                intake_.window_.passed(bytes_, intake_.shard_.clock().now());
                intake_.stuck_.cancel();
            } else if (epoch_ == 0) {
                std::erase(intake_.waiting_, this);
            }
            intake_.admit_waiting();
        }

        port::Task<> wait() {
            intake_.waiting_.push_back(this);
            intake_.admit_waiting();
            if (epoch_ == 0) co_await turn_.wait();
        }

    private:
        friend class Intake;
        Intake& intake_;
        const size_t bytes_;
        port::Signal turn_;
        uint64_t epoch_ = 0;  // of its admission
    };

private:
    void admit_waiting() {
        for (; !waiting_.empty() && bytes_ < window_.bytes(); waiting_.pop_front()) {
            Ticket& next = *waiting_.front();
            bytes_ += next.bytes_;
            next.epoch_ = epoch_;
            next.turn_.notify();
        }
        if (waiting_.empty() || stuck_.running()) return;
        stuck_.start(kStuckAfter, [this] {
            ++epoch_;
            bytes_ = 0;
            admit_waiting();
        });
    }

    port::Shard& shard_;
    ByteWindow window_;
    edge::Timer stuck_;
    uint64_t epoch_ = 1;
    size_t bytes_ = 0;  // of the requests that were admitted in this epoch
    std::deque<Ticket*> waiting_;
};

}  // namespace asterias::edge_kafka
