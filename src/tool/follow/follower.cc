#include "tool/follow/follower.h"

#include "client/console/text.h"
#include "client/endpoints.h"
#include "tool/follow/snapshot.h"
#include "tool/follow/source_dump.h"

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

Follower::Follower(Source& source, Link& link, const TransferOptions& options, const Caller& caller,
                   StopAsked stop_asked)
    : source_(source),
      target_(link, caller),
      options_(options),
      caller_(caller),
      stop_asked_(std::move(stop_asked)) {}

Result<Follower::Ending> Follower::run() {
    followed_ = TRY(target_.take_over());
    if (followed_.empty()) TRY(check_may_replace());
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
        if (stop_asked_()) {
            if (target_.resume().history.empty())
                return ending(
                    "psync", false,
                    "Stopped before the copy was complete; a restart copies all keys again.");
            if (std::exchange(last_session_since_, now))
                return ending(
                    "psync", false,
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
        evicted_ += *count >= before ? *count - before : *count;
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
    if (options_.replace || followed_ == source_.name() || !TRY(target_.has_keys())) return {};
    return fail(Errc::Conflict,
                (followed_.empty() ? "the cluster has keys already"
                                   : "the cluster holds a copy of the Redis at " + followed_) +
                    ", and --follow makes it equal to the Redis at " + source_.name() +
                    ". Add --replace to delete all keys of the cluster");
}

// After a Redis failover, the new primary shares the old history only up to some offset. That
// offset covers the resume position, but maybe not later writes that some keyspaces have applied.
Result<std::unique_ptr<Replication>> Follower::connect() {
    const Bookmark from = target_.resume();
    const StopAsked gives_up = [this] {
        return last_session_since_ ? Spool::Clock::now() - *last_session_since_ > kLastGreetingMost
                                   : stop_asked_();
    };
    auto replication = TRY(Replication::open(source_, from, gives_up));
    const psync::Answer& answer = replication->answer();
    if (answer.kind == psync::Answer::Kind::Continues && answer.history != from.history &&
        target_.is_ahead())
        return Replication::open(source_, {}, stop_asked_);
    return replication;
}

Result<> Follower::announce_copy() {
    if (followed_.empty()) {
        caller_.tell("copying all keys of Redis at " + source_.name());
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
        return ending("psync", false,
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
    Relay relay(source_, *replication, target_, caller_, counts_);
    const Relay::Drained drained = TRY(relay.run(stop_asked_));
    TRY(target_.confirm_marks());
    TRY(count_evictions());
    if (evicted_ > 0) return ending("psync", false, eviction_verdict(evicted_));
    if (drained.doubts > 0)
        return ending("psync", false,
                      "It has not caught up: " + keys_text(drained.doubts) +
                          " must still be copied again. Stop the writers of Redis, and restart.",
                      true);
    return ending("psync", true,
                  drained.is_still_written
                      ? "It had caught up when it was stopped, but Redis is still being written; "
                        "a restart copies the later writes."
                      : "It has caught up: the cluster has all writes of Redis.",
                  drained.is_still_written);
}

// Checks the snapshot first, so that a snapshot that cannot be loaded leaves the cluster unchanged.
Result<uint64_t> Follower::copy(const TransferFile& snapshot) {
    Link& link = target_.link();
    std::optional<Progress> progress(std::in_place, "checking", snapshot.size());
    const auto counting = [&](uint64_t& keys) {
        return [&](const KeyName&, uint64_t offset) -> Result<> {
            progress->show(offset, ++keys);
            if (stop_asked_()) return fail(Errc::Cancelled, "stopped");
            return {};
        };
    };
    uint64_t checked_keys = 0;
    const auto rest = TRY(check_snapshot(snapshot, link, counting(checked_keys)));
    for (const auto& name : rest.modules)
        caller_.tell("the module " + name + " has data that belongs to no key; it is left out");
    const bool replaces = options_.replace || !followed_.empty();
    followed_ = source_.name();
    TRY(target_.start_anew(followed_, stop_asked_));
    const auto libraries = TRY(link.ask({"FUNCTION", "LIST"}));
    if (replaces && !libraries.items.empty()) TRY(link.demand({"FUNCTION", "FLUSH"}));
    for (const std::string& code : rest.libraries)
        TRY(link.demand({"FUNCTION", "LOAD", "REPLACE", code}));
    copied_keys_ = 0;
    progress.emplace("copying", snapshot.size());
    TRY(load_snapshot(snapshot, target_, counting(copied_keys_)));
    ++copies_;
    return rest.stream_database;
}

Result<Follower::Ending> Follower::copy_by_scan(const std::string& refusal) {
    caller_.tell(scan_warning(refusal));
    TRY(announce_copy());
    const auto snapshot = TRY(scan_all(source_, stop_asked_));
    TRY(copy(snapshot));
    TRY(count_evictions());
    if (evicted_ > 0) return ending("scan", false, eviction_verdict(evicted_));
    return ending("scan", true,
                  "Redis refuses replication, so it is not followed. Writes made meanwhile may be "
                  "missing.");
}

Follower::Ending Follower::ending(const char* method, bool is_complete, const std::string& verdict,
                                  bool is_still_written) const {
    const bool has_caught_up = is_complete && method == std::string_view("psync");
    return {{"Copied " + keys_text(copied_keys_) + ", and applied " +
                 count_text(counts_.writes, "write") + ". " + verdict,
             json::Object()
                 .add("method", method)
                 .add("caught_up", has_caught_up)
                 .add("still_written", is_still_written)
                 .add("copies", copies_)
                 .add("imported", copied_keys_)
                 .add("writes", counts_.writes)
                 .add("copied_again", counts_.copied_again)
                 .add("evicted", evicted_)
                 .add("offset", target_.resume().offset)},
            is_complete};
}

}  // namespace asterias::app::follow
