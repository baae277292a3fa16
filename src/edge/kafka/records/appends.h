// edge/kafka/records/appends.h: sends the batches of Produce requests to their groups. The batches
// that a shard receives for one group in one turn travel as one command, whichever connections
// they come from, since a command costs more than a small batch.
// 1. The batches for one group take effect in the order of send().
// Threading: one shard.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "base/byte_window.h"
#include "edge/kafka/store.h"
#include "edge/shared/lifetime.h"
#include "facet/topic/calls.h"
#include "port/scope.h"
#include "port/sync.h"

namespace asterias::edge_kafka {

// Bounds the bytes of the batches that a shard has sent to a group.
// Further Produce requests wait here in turn, and their connections are not read meanwhile. So the
// queue of the leader stays short, and a fetch or the creation of a topic does not wait behind a
// flood.
// A request may also wait for another group, which is stalled. So if no request ends for
// kStuckAfter, those that are under way no longer count.
// Threading: one shard.
class Intake {
public:
    static constexpr Duration kStuckAfter = milliseconds(500);

    // `shard` and `round_trip` outlive this object.
    Intake(port::Shard& shard, size_t bytes_max, const RoundTrip& round_trip)
        : shard_(shard), round_trip_(round_trip), window_(bytes_max), stuck_(shard) {}

    // The place of one request. It must outlive the task of wait().
    class Ticket {
    public:
        Ticket(Intake& intake, size_t bytes)
            : intake_(intake), bytes_(bytes), turn_(intake.shard_) {}
        Ticket(const Ticket&) = delete;
        ~Ticket() {
            if (epoch_ == intake_.epoch_) {
                intake_.bytes_ -= bytes_;
                intake_.window_.passed(bytes_, intake_.shard_.clock().now(), intake_.round_trip_);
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
    const RoundTrip& round_trip_;
    ByteWindow window_;
    edge::Timer stuck_;
    uint64_t epoch_ = 1;
    size_t bytes_ = 0;  // of the requests that were admitted in this epoch
    std::deque<Ticket*> waiting_;
};

struct Share;

// Limits on one append command. Its reply must be small enough to store for deduplicating retries.
inline constexpr size_t kAppendedMax = 64, kAppendBytes = 1024 * 1024;

class Appends {
public:
    // The shares of one request. It must live until they are answered.
    struct Request {
        Duration timeout;
        bool may_overtake;
        port::Signal answered;
        size_t owed = 0;
    };

    // The references outlive this object.
    Appends(Store& store, port::Scope& scope, Duration producer_retention)
        : store_(store), scope_(scope), producer_kept_ms_(producer_retention / milliseconds(1)) {}

    // Gives the answer to each slot of the share, and notifies the request after its last share.
    void send(const Share& share, Request& request);

private:
    struct Bundle;
    struct Group {
        execute::StreamId stream;
        std::shared_ptr<Bundle> open{};
    };
    void close(Group& group);
    port::Task<> await_reply(std::shared_ptr<Bundle> bundle);

    Store& store_;
    port::Scope& scope_;
    const int64_t producer_kept_ms_;
    std::map<kv::Facet, Group> groups_;
};

// An idempotent producer has at most five requests under way, and some of other APIs.
inline constexpr uint64_t kRequestsUnderWay = 8;

// Where a batch stands among those of its producer.
struct Numbering {
    records::Producer producer;
    int32_t sequence = 0;
};

// The batches of idempotent producers that one connection has lately had refused. A partition that
// has forgotten a producer takes any sequence number from it. So only the door can keep a batch
// from overtaking a refused one, which librdkafka would report as delivered.
// Threading: a value.
// `request` is the number of a request on the connection.
class Refusals {
public:
    void add(const topic::Partition& partition, const Numbering& batch, uint64_t request);
    // The partition has stored a batch of the producer, and checks the order itself from now on.
    void forget(const topic::Partition& partition, const Numbering& batch) {
        first_.erase(key_of(partition, batch));
    }
    // Whether the producer may have sent the batch before it learned of an earlier refusal.
    bool has_one_before(const topic::Partition& partition, const Numbering& batch,
                        uint64_t request) const;
    bool empty() const { return first_.empty(); }

private:
    struct First {
        int32_t sequence = 0;
        uint64_t request = 0;
    };
    static uint64_t key_of(const topic::Partition& partition, const Numbering& batch);

    std::map<uint64_t, First> first_;
    uint64_t swept_at_ = 0;
};

}  // namespace asterias::edge_kafka
