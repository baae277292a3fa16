#include "tool/follow/follow.h"

#include "base/text.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/follow/cluster_follower.h"
#include "tool/follow/compare.h"
#include "tool/follow/source_dump.h"
#include "tool/rdb/import.h"
#include "tool/transfer/stop_signal.h"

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
