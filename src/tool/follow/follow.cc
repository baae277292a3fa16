#include "tool/follow/follow.h"

#include <future>
#include <latch>

#include "base/text.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/follow/compare.h"
#include "tool/follow/follower.h"
#include "tool/follow/source_dump.h"
#include "tool/rdb/import.h"
#include "tool/transfer/stop_signal.h"

namespace asterias::app::follow {

// Follows a Redis Cluster, with a Follower for each shard.
//
// 1. Each shard has its own marks, and writes and deletes only the keys of its slots.
// 2. The marks of the shards count only while the main mark names the present division of the
//    slots. Otherwise all keys are copied again.
// 3. Such a copy deletes nothing before the snapshots of all shards have been checked.
// Errors: those of Follower and Shards. Threading: one thread for each shard, until it returns.

Result<Follower::Ending> follow_cluster(Shards& shards, Link& link, const TransferOptions& options,
                                        const Caller& caller);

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

namespace asterias::app {
namespace {

using namespace follow;

Result<TransferFile> one_snapshot(Source& source, const Caller& caller) {
    const StopAsked never = [] { return false; };
    const auto replication = TRY(Replication::open(source, {}, never));
    if (replication->answer().kind == psync::Answer::Kind::Snapshot)
        return replication->receive_snapshot();
    caller.tell(scan_warning(replication->answer_line()));
    return scan_all(source, caller, never);
}

// Names what a snapshot does not contain, as far as the user of Redis may list it.
Result<> name_left_out(Source& source, const Caller& caller) {
    constexpr size_t kNamedMost = 20;
    const auto lists = TRY(source.ask_all({Source::Command{"ACL", "USERS"}, {"FT._LIST"}}));
    const auto names = [&lists](size_t i) {
        return join_first(lists[i].items, kNamedMost,
                          [](const resp::Value& one) { return shown(one.text.view()); });
    };
    if (lists[0].items.size() > 1)
        caller.tell("left out: the users " + names(0) +
                    ". Give the output of ACL LIST to asterias user import");
    if (!lists[1].items.empty())
        caller.tell("left out: the search indexes " + names(1) +
                    ", which the cluster cannot serve");
    return {};
}

// A key that moves between two snapshots may be in neither, so nothing is written before all
// snapshots are here, and the slots are known to have stayed.
Result<int> copy_once(Shards& shards, Link& link, const TransferOptions& options,
                      const Caller& caller) {
    const std::string epochs = shards.epochs();
    std::vector<NamedFile> snapshots;
    for (size_t shard = 0; shard < shards.size(); ++shard) {
        Source& source = shards.primary(shard);
        auto file = TRY(one_snapshot(source, caller));
        snapshots.push_back({std::move(file), "the snapshot of " + source.name()});
    }
    TRY(shards.refresh());
    if (shards.epochs() != epochs) return slots_moved("a primary has taken over slots meanwhile");
    return import_fetched(snapshots, link, options, caller);
}

Result<int> follow_until_stop(Shards& shards, Link& link, const TransferOptions& options,
                              const Caller& caller) {
    catch_first_stop_signal();
    auto scratch = TRY(scratch_file());
    Ledger problems(std::move(scratch), "");
    Follower::Ending ending =
        TRY(shards.is_cluster()
                ? follow_cluster(shards, link, options, caller)
                : Follower({.shards = shards, .stop_asked = is_stop_asked}, link, options, caller)
                      .run());
    const bool counts = ending.shortfall.empty() && !ending.is_still_written;
    const auto counted = counts ? count_both(shards, link, caller, problems) : std::nullopt;
    if (!counted)
        ending.shortfall = "The copy could not be checked: " + counted.error().context + ".";
    else if (problems.problems() > 0)
        ending.shortfall =
            "The cluster differs from Redis, as listed. If a client still writes to Redis, stop "
            "it, and restart. To copy all keys again, delete the key " +
            std::string(kMarkKey) + " in the last database, and restart with --replace.";
    Summary summary = ending.summary();
    summary.fields.add("shards", shards.size()).add("counted", counted && *counted);
    if (counts && ending.shortfall.empty())
        summary.sentence +=
            *counted ? " The cluster has " + keys_text(**counted) +
                           ", which agrees with the count of Redis."
                     : " The keys were not counted, because INFO reports no exact numbers.";
    TRY(print_result(caller, problems, summary));
    return ending.shortfall.empty() ? kDone : kCheckFailed;
}

Result<int> import_from_redis(const TransferOptions& options, const SourceOptions& asked,
                              const Caller& caller) {
    auto source = TRY(Source::make(options.file, asked.access, caller));
    auto link = Link::open(options, caller);
    if (!link) return link.error();
    if (TRY(source.cluster_id()) == link->cluster().id)
        return fail(Errc::InvalidArgument,
                    source.name() + " is a node of the cluster itself; name the Redis to copy");
    Shards shards = TRY(Shards::of(std::move(source)));
    if (shards.is_cluster())
        caller.tell(shards.name() + " belongs to a Redis Cluster of " +
                    count_text(shards.size(), "shard"));
    if (asked.compares) return compare(shards, *link, caller);
    TRY(name_left_out(shards.primary(0), caller));
    return asked.follows ? follow_until_stop(shards, *link, options, caller)
                         : copy_once(shards, *link, options, caller);
}

}  // namespace

bool is_redis_url(std::string_view text) {
    return text.starts_with("redis://") || text.starts_with("rediss://");
}

int run_import_from_redis(const TransferOptions& options, const SourceOptions& source) {
    const Caller caller{"import", "--node", options.json};
    if (!is_redis_url(options.file))
        return caller.fail(
            kUsage,
            "--follow needs a running Redis server, as redis://HOST:PORT, or kafka://HOST:PORT");
    auto code = import_from_redis(options, source, caller);
    if (!code && code.error().code == kSourceLost)
        return caller.fail(kUnreachable, code.error().context);
    if (!code && code.error().code == kSlotsMoved) code.error().code = Errc::Conflict;
    return code ? *code : print_error(caller, code.error());
}

}  // namespace asterias::app
