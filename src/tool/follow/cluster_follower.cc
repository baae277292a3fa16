#include "tool/follow/cluster_follower.h"

#include <future>
#include <latch>

#include "tool/transfer/stop_signal.h"

namespace asterias::app::follow {
namespace {

constexpr Duration kBetweenSlotChecks = seconds(1);

class ClusterFollower {
public:
    using Ending = Follower::Ending;

    ClusterFollower(Shards& shards, Link& link, const TransferOptions& options,
                    const Caller& caller)
        : shards_(shards),
          whole_(link, caller),
          options_(options),
          caller_(caller),
          checked_(static_cast<ptrdiff_t>(shards.size())),
          last_primaries_(shards.size()) {}

    Result<Ending> run() {
        followed_ = TRY(whole_.take_over());
        is_new_ = whole_.resume().history != shards_.division();
        if (is_new_ && !options_.replace) TRY(whole_.check_may_replace(followed_, shards_.name()));
        if (is_new_ && !followed_.empty())
            caller_.tell(
                "the cluster has no copy that fits the present slots and keyspaces, so all keys "
                "are deleted and copied again");
        std::vector<std::future<Result<Ending>>> runs;
        runs.reserve(shards_.size());
        for (size_t index = 0; index < shards_.size(); ++index)
            runs.push_back(std::async(std::launch::async, &ClusterFollower::follow_shard, this,
                                      index, shards_.twin(), whole_.link().twin()));
        if (is_new_) note(clear());
        cleared_.count_down();
        std::optional<Ending> all;
        for (auto& run : runs) {
            while (run.wait_for(kBetweenSlotChecks) == std::future_status::timeout)
                if (const auto seen = shards_.refresh(); !seen && seen.error().code == kSlotsMoved)
                    note(seen);
            if (const auto ended = run.get(); !ended)
                note(std::unexpected(ended.error()));
            else
                all ? all->add(*ended) : void(all = *ended);
        }
        return conclude(all.value_or(Ending()));
    }

private:
    bool must_stop() const { return has_failed_ || is_stop_asked(); }

    // A moving slot explains the other errors, so it replaces them.
    void note(const Result<>& result) {
        if (result || result.error().code == Errc::Cancelled) return;
        has_failed_ = true;
        if (!error_ || result.error().code == kSlotsMoved) error_ = result.error();
    }

    Result<> clear() {
        checked_.wait();
        if (must_stop()) return {};
        TRY(whole_.start_anew(shards_.name(), is_stop_asked));
        if (options_.replace || !followed_.empty()) TRY(whole_.delete_libraries());
        TRY(whole_.apply({}, {.history = shards_.division()}));
        return {};
    }

    // Runs on the shard's thread.
    Result<Ending> follow_shard(size_t index, Shards own, Link link) {
        const std::string label = "shard " + std::to_string(index + 1);
        const std::string command = std::string(caller_.command) + ", " + label;
        const Caller caller{command.c_str(), caller_.flag, caller_.json};
        Progress::take_turns(label, index, own.size());
        bool has_arrived = false;
        const auto arrive = [&] {
            if (!std::exchange(has_arrived, true)) checked_.count_down();
        };
        Follower::Task task{own, index, [this] { return must_stop(); }, followed_};
        if (is_new_)
            task.await_empty = [&] {
                arrive();
                cleared_.wait();
            };
        auto ended = Follower(std::move(task), link, options_, caller).run();
        if (!ended) has_failed_ = true;
        arrive();
        last_primaries_[index] = own[index].primary;
        return ended;
    }

    Result<Ending> conclude(Ending all) {
        const Result<> seen = shards_.refresh();
        if (!seen && seen.error().code == kSlotsMoved) note(seen);
        // The slot may go back, and then the division would not show that keys are missing.
        if (error_ && error_->code == kSlotsMoved && whole_.resume().history == shards_.division())
            TRY(whole_.apply({}, {}));
        if (error_) return std::unexpected(*error_);
        if (!all.shortfall.empty()) return all;
        TRY(whole_.confirm_marks());
        if (!seen) all.shortfall = "It may not have caught up: " + seen.error().context + ".";
        for (size_t index = 0; index < shards_.size(); ++index)
            if (shards_[index].primary != last_primaries_[index])
                all.shortfall = "It may not have caught up: " + shards_[index].primary.describe() +
                                " has become a primary meanwhile. A restart resumes there.";
        return all;
    }

    Shards& shards_;
    Target whole_;
    const TransferOptions& options_;
    const Caller& caller_;
    std::string followed_;
    bool is_new_ = false;
    std::latch checked_, cleared_{1};
    std::atomic<bool> has_failed_ = false;
    std::optional<Error> error_;
    std::vector<port::Address> last_primaries_;
};

}  // namespace

Result<Follower::Ending> follow_cluster(Shards& shards, Link& link, const TransferOptions& options,
                                        const Caller& caller) {
    return ClusterFollower(shards, link, options, caller).run();
}

}  // namespace asterias::app::follow
