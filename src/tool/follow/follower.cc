#include "tool/follow/follower.h"

#include "client/console/text.h"
#include "client/endpoints.h"
#include "tool/follow/relay.h"
#include "tool/follow/source_dump.h"
#include "tool/rdb/import.h"

namespace asterias::app::follow {
namespace {

constexpr Duration kBetweenConnections = milliseconds(200);
constexpr Duration kLastGreetingMost = seconds(15);

std::string eviction_verdict(uint64_t keys) {
    return "The copy is not complete: the cluster has evicted " + keys_text(keys) +
           " meanwhile. To keep all keys, raise --bytes-max of the keyspace, delete the key " +
           std::string(kMarkKey) + " in the last database, and restart with --replace.";
}

}  // namespace

Follower::Follower(Task task, Link& link, const TransferOptions& options, const Caller& caller)
    : task_(std::move(task)),
      target_(link, caller, task_.shards, task_.index),
      options_(options),
      caller_(caller) {}

Result<Follower::Ending> Follower::run() {
    if (!task_.await_empty) {
        if (auto marked = TRY(target_.take_over()); !marked.empty())
            task_.followed = std::move(marked);
        if (task_.followed.empty()) TRY(check_may_replace());
    }
    const auto memory = TRY(target_.link().demand({"INFO", "memory"}));
    if (info_field(memory.text.view(), "maxmemory_policy").starts_with("allkeys"))
        caller_.tell("the keyspace default evicts keys when it is full, so the copy may lose some");
    TRY(count_evictions());
    while (true) {
        auto ended = session();
        if (ended) return ended;
        const Error& error = ended.error();
        if (error.code != kSourceLost && error.code != Errc::Cancelled) return ended;
        const auto now = Spool::Clock::now();
        if (task_.stop_asked()) {
            if (target_.resume().history.empty())
                return ending(
                    "Stopped before the copy was complete; a restart copies all keys again.");
            if (std::exchange(last_session_since_, now))
                return ending(
                    "Stopped without a connection to Redis, so it may not have caught up.");
            // Redis drops a replica for many reasons, such as a FLUSHALL right after the snapshot.
            caller_.tell("connecting once more, for the last writes: " + error.context);
            continue;
        }
        if (!lost_since_) {
            lost_since_ = now;
            caller_.tell("connecting again until --timeout has passed: " + error.context);
        }
        if (now - *lost_since_ > std::chrono::duration<double>(options_.timeout_s)) return ended;
        std::this_thread::sleep_for(kBetweenConnections);
    }
}

// Each node counts evictions in the keyspaces that it leads, and its count resets on restart.
Result<> Follower::count_evictions() {
    const auto note = [this](const port::Address& node, const resp::Value& info) {
        const auto count = psync::parse_count(info_field(info.text.view(), "evicted_keys"));
        if (!count) return;
        uint64_t& before = evicted_by_node_.try_emplace(node.describe(), *count).first->second;
        done_.evicted += *count >= before ? *count - before : *count;
        before = *count;
    };
    const Link::Command question = {"INFO", "stats"};
    const auto own = TRY(target_.link().demand(question));
    note(target_.link().address(), own);
    auto doors = RedisDoors::make(options_.access, caller_);
    for (size_t i = 0; doors && i < doors->addresses().size(); ++i, doors->pass_on())
        if (auto client = doors->enter(true))
            if (const auto info = client->call(question)) note(doors->present(), *info);
    return {};
}

Result<> Follower::check_may_replace() {
    if (options_.replace) return {};
    return target_.check_may_replace(task_.followed, task_.shards.name());
}

// After a Redis failover, the new primary shares the old history only up to some offset. That
// offset covers the resume position, but maybe not later writes that some keyspaces have applied.
Result<std::unique_ptr<Replication>> Follower::connect() {
    if (lost_since_ || last_session_since_) TRY(task_.shards.refresh());
    const Bookmark from = target_.resume();
    const StopAsked gives_up = [this] {
        return last_session_since_ ? Spool::Clock::now() - *last_session_since_ > kLastGreetingMost
                                   : task_.stop_asked();
    };
    auto replication = TRY(Replication::open(source(), from, gives_up));
    const psync::Answer& answer = replication->answer();
    if (answer.kind == psync::Answer::Kind::Continues && answer.history != from.history &&
        target_.is_ahead())
        return Replication::open(source(), {}, task_.stop_asked);
    return replication;
}

Result<> Follower::announce_copy() {
    if (task_.followed.empty() || task_.await_empty) {
        caller_.tell("copying all keys of Redis at " + source().name());
        return {};
    }
    TRY(check_may_replace());
    caller_.tell(std::string(target_.resume().history.empty()
                                 ? "the cluster has no complete copy in its present keyspaces"
                                 : "Redis cannot resume at the position of the cluster (its "
                                   "repl-backlog-size may be too small)") +
                 ", so all keys are deleted and copied again");
    return {};
}

Result<Follower::Ending> Follower::session() {
    using enum psync::Answer::Kind;
    const auto replication = TRY(connect());
    const psync::Answer& answer = replication->answer();
    if (last_session_since_ && answer.kind != Continues)
        return ending(
            "It has not caught up: Redis cannot resume at the position of the cluster. "
            "A restart copies all keys again.");
    if (answer.kind == Refused) return copy_by_scan(replication->answer_line());
    Bookmark from{answer.history, answer.offset, target_.resume().database};
    const Link::Cluster& cluster = target_.link().cluster();
    const size_t word_bytes_max = std::max(cluster.value_bytes_max, cluster.key_bytes_max);
    if (answer.kind == Snapshot) {
        TRY(announce_copy());
        const auto snapshot = TRY(replication->receive_snapshot());
        TRY(replication->start_writes(word_bytes_max));
        from.database = TRY(copy(snapshot));
    } else {
        TRY(replication->start_writes(word_bytes_max));
        caller_.tell("resuming at offset " + std::to_string(from.offset));
    }
    lost_since_.reset();
    TRY(target_.apply({}, from));
    caller_.tell("following the writes of Redis; Ctrl-C or SIGTERM ends it");
    Relay relay(source(), *replication, target_, caller_, done_.counts);
    const Relay::Drained drained = TRY(relay.run(task_.stop_asked));
    TRY(target_.confirm_marks());
    TRY(count_evictions());
    if (done_.evicted > 0) return ending(eviction_verdict(done_.evicted));
    done_.is_still_written = drained.is_still_written || drained.doubts > 0;
    if (drained.doubts > 0)
        return ending("It has not caught up: " + keys_text(drained.doubts) +
                      " must still be copied again. Stop the writers of Redis, and restart.");
    const auto info = TRY(source().ask_all({Source::Command{"INFO", "replication"}}));
    if (info_field(info[0].text.view(), "master_link_status") == "down")
        return ending("It may not have caught up: " + source().name() +
                      " is a replica that has lost its primary. Restart with the primary.");
    return ending("");
}

Result<> Follower::clear() {
    const bool replaces = options_.replace || !task_.followed.empty();
    task_.followed = task_.shards.name();
    if (const auto await_empty = std::exchange(task_.await_empty, nullptr)) {
        await_empty();
        if (task_.stop_asked()) return fail(Errc::Cancelled, "stopped");
        return target_.start_empty(task_.followed);
    }
    TRY(target_.start_anew(task_.followed, task_.stop_asked));
    // The libraries of a Redis Cluster also come from the other shards.
    return replaces && !task_.shards.is_cluster() ? target_.delete_libraries() : Result<>();
}

// Checks the snapshot first, so that a snapshot that cannot be loaded leaves the cluster unchanged.
Result<uint64_t> Follower::copy(const TransferFile& snapshot) {
    Link& link = target_.link();
    std::optional<Progress> progress(std::in_place, "checking", snapshot.size());
    const auto counting = [&](uint64_t& keys) {
        return [&](const KeyName& name, uint64_t offset) -> Result<> {
            TRY(task_.shards[task_.index].check_has(name.key));
            progress->show(offset, ++keys);
            if (task_.stop_asked()) return fail(Errc::Cancelled, "stopped");
            return {};
        };
    };
    uint64_t checked_keys = 0;
    const auto rest = TRY(check_snapshot(snapshot, link, counting(checked_keys)));
    name_module_data(rest, caller_);
    TRY(clear());
    for (const std::string& code : rest.libraries)
        TRY(link.demand({"FUNCTION", "LOAD", "REPLACE", code}));
    done_.copied_keys = 0;
    progress.emplace("copying", snapshot.size());
    TRY(load_snapshot(snapshot, target_, counting(done_.copied_keys)));
    ++done_.copies;
    return rest.stream_database;
}

Result<Follower::Ending> Follower::copy_by_scan(const std::string& refusal) {
    caller_.tell(scan_warning(refusal));
    TRY(announce_copy());
    const auto snapshot = TRY(scan_all(source(), caller_, task_.stop_asked));
    TRY(copy(snapshot));
    TRY(count_evictions());
    done_.is_scanned = true;
    return ending(done_.evicted > 0 ? eviction_verdict(done_.evicted) : "");
}

Follower::Ending Follower::ending(std::string shortfall) const {
    Ending ended = done_;
    ended.shortfall = std::move(shortfall);
    ended.offset = target_.resume().offset;
    return ended;
}

void Follower::Ending::add(const Ending& other) {
    if (shortfall.empty()) shortfall = other.shortfall;
    is_scanned |= other.is_scanned;
    is_still_written |= other.is_still_written;
    copies += other.copies;
    copied_keys += other.copied_keys;
    evicted = std::max(evicted, other.evicted);  // each shard sees all evictions
    offset += other.offset;
    counts.writes += other.counts.writes;
    counts.copied_again += other.counts.copied_again;
}

Summary Follower::Ending::summary() const {
    std::string verdict = "It has caught up: the cluster has all writes of Redis.";
    if (!shortfall.empty())
        verdict = shortfall;
    else if (is_scanned)
        verdict =
            "Redis refuses replication, so it is not followed. Writes made meanwhile may be "
            "missing.";
    else if (is_still_written)
        verdict =
            "It had caught up when it was stopped, but Redis is still being written; a restart "
            "copies the later writes.";
    return {"Copied " + keys_text(copied_keys) + ", and applied " +
                count_text(counts.writes, "write") + ". " + verdict,
            json::Object()
                .add("method", is_scanned ? "scan" : "psync")
                .add("caught_up", shortfall.empty() && !is_scanned)
                .add("still_written", is_still_written)
                .add("copies", copies)
                .add("imported", copied_keys)
                .add("writes", counts.writes)
                .add("copied_again", counts.copied_again)
                .add("evicted", evicted)
                .add("offset", offset)};
}

}  // namespace asterias::app::follow
