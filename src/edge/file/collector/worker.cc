// The worker that deletes unused chunks, delivers the messages that wait in outboxes, and
// lets the store apply lifecycle rules. It runs while this node leads @files. It is harmless if two
// nodes both believe that they lead.
#include "edge/shared/worker.h"

#include <map>

#include "edge/file/collector/chore.h"
#include "edge/file/collector/courier.h"
#include "facet/chunk/calls.h"

namespace asterias::edge_collector {
namespace {

static_assert(file::kGarbagePage <= chunk::kDroppedMax);

// Deletes the chunks of the oldest garbage blobs in their groups, then forgets the emptied blobs.
class Sweep final : public CollectorTask {
public:
    explicit Sweep(edge::Context& gateway)
        : CollectorTask(gateway),
          collected_(gateway.registry.counter(
              "asterias_file_collected_blobs_total",
              "Files, parts and abandoned uploads whose chunks this node has deleted.")) {}

private:
    // Returns for each group the indexes of the blobs that may have chunks there.
    static std::map<size_t, std::vector<size_t>> by_group(const file::PendingWork& pending_work) {
        std::map<size_t, std::vector<size_t>> places;
        for (size_t i = 0; i < pending_work.garbage.size(); ++i) {
            const auto [blob, bytes] = pending_work.garbage[i].extent;
            const size_t groups = pending_work.striping.groups_of(blob);
            const size_t used = bytes == 0 ? groups : std::min(chunk::chunks_in(bytes), groups);
            for (uint64_t index = 0; index < used; ++index)
                places[chunk::group_number({blob, index, groups})].push_back(i);
        }
        return places;
    }

    void work(file::PendingWork pending_work) override {
        if (pending_work.garbage.empty()) return end_round(Next::Rest);
        const auto groups = by_group(pending_work);
        garbage_ = std::move(pending_work.garbage);
        is_left_.assign(garbage_.size(), false);
        has_failed_ = false;
        owed_ = groups.size();
        for (const auto& [group, places] : groups) {
            chunk::Drop drop{.horizon = pending_work.horizon};
            for (const size_t i : places)
                drop.blobs.push_back(garbage_[i].extent.blob);
            send(chunk::drop(group, drop),
                 [this, own = places](const kv::Reply& reply) { on_dropped(own, reply); });
        }
    }

    void on_dropped(const std::vector<size_t>& places, const kv::Reply& reply) {
        const bool is_answer = reply.kind == kv::Reply::Kind::Integer;
        has_failed_ |= !is_answer;
        for (size_t i = is_answer ? static_cast<size_t>(reply.integer) : 0; i < places.size(); ++i)
            is_left_[places[i]] = true;
        if (--owed_ > 0) return;
        file::ForgetGarbage forget;
        for (size_t i = 0; i < garbage_.size(); ++i)
            if (!is_left_[i]) forget.numbers.push_back(garbage_[i].number);
        if (forget.numbers.empty() || !gateway_.about.feed->leader_of(kv::Facet::Files))
            return end_round(has_failed_ ? Next::Pause : Next::GoOn);
        send(file::command_of(forget), [this, count = forget.numbers.size()](const auto& answer) {
            const bool is_done = answer.kind == kv::Reply::Kind::Bulk;
            if (is_done) collected_.add(count);
            end_round(is_done && !has_failed_ ? Next::GoOn : Next::Pause);
        });
    }

    std::vector<file::Garbage> garbage_;
    std::vector<bool> is_left_;  // per entry of garbage_: a group may still have its chunks
    size_t owed_ = 0;
    bool has_failed_ = false;
    Counter& collected_;
};

// Sets the pace at which the store applies lifecycle rules: one step a round.
class Expirer final : public CollectorTask {
public:
    explicit Expirer(edge::Context& gateway)
        : CollectorTask(gateway),
          expired_(gateway.registry.counter(
              "asterias_file_expired_total",
              "Files, versions, delete markers and unfinished uploads that lifecycle rules have "
              "deleted while this node led @files.")),
          alarm_(gateway.shard) {}

private:
    // The wait is cut short, because the clocks may be corrected meanwhile.
    static constexpr Duration kLongestWait = seconds(10);
    // Each deleted file with chunks has a lease in the leader's memory for some seconds.
    static constexpr uint64_t kRetiredPaced = 20'000;

    void work(file::PendingWork pending_work) override {
        if (!pending_work.lifecycle_wait_ms || !gateway_.about.feed->leader_of(kv::Facet::Files))
            return end_round(Next::Rest);
        if (const auto wait = milliseconds(*pending_work.lifecycle_wait_ms);
            wait > milliseconds(0)) {
            alarm_.start(std::min<Duration>(wait, kLongestWait), [this] { wake(); });
            return end_round(Next::Rest);
        }
        const Next next = pending_work.totals.retired < kRetiredPaced ? Next::GoOn : Next::Pause;
        send(file::command_of(file::ApplyLifecycle()), [this, next](const kv::Reply& reply) {
            const auto applied = file::read<file::Count>(reply);
            if (applied) expired_.add(applied->count);
            end_round(applied ? next : Next::Pause);
        });
    }

    Counter& expired_;
    edge::Timer alarm_;
};

class Collector final : public edge::NotifiedWorker {
public:
    explicit Collector(edge::Gateway& gateway)
        : NotifiedWorker(gateway, kv::Facet::Files, file::kCollectorNotification) {}

    std::vector<admin::Finding> findings() const override {
        return has_keyspace() && leads() ? courier_.findings() : std::vector<admin::Finding>();
    }

private:
    void on_notification() override {
        sweep_.wake();
        courier_.wake();
        expirer_.wake();
    }

    Sweep sweep_{gateway_};
    Courier courier_{gateway_};
    Expirer expirer_{gateway_};
};

}  // namespace

std::unique_ptr<edge::Worker> make_collector(edge::Gateway& gateway) {
    return std::make_unique<Collector>(gateway);
}

}  // namespace asterias::edge_collector
