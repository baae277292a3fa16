#include "tool/follow/target.h"

#include <algorithm>
#include <random>

#include "base/ascii.h"
#include "wire/errors/kinds.h"
#include "wire/rdb/format.h"

namespace asterias::app::follow {

Step step_on(const Link::Cluster& cluster, const KeyName& name, Link::Command words) {
    return {.lane = lane_of(cluster, name.key),
            .database = name.database,
            .words = std::move(words),
            .written = {name}};
}

Target::Target(Link& link, const Caller& caller, const std::string& suffix) : link_(link) {
    std::random_device random;
    const uint64_t run = uint64_t{random()} << 32 | random();
    const std::string key = std::string(kMarkKey) + suffix;
    lanes_.emplace_back(link, caller, key, run);
    for (const std::string& name : link.cluster().keyspaces)
        lanes_.emplace_back(link, caller, name + ":" + key, run);
}

Target::Target(Link& link, const Caller& caller, const Shards& shards, size_t index)
    : Target(link, caller,
             shards.is_cluster() ? std::string(kShardSuffix) + std::to_string(index + 1) : "") {
    if (shards.is_cluster()) shard_ = shards[index];
}

uint64_t Target::layout() const {
    uint64_t checksum = 0;
    for (const std::string& name : link_.cluster().keyspaces)
        checksum = rdb::crc64(name + ":", checksum);
    return checksum;
}

Result<std::string> Target::take_over() {
    TRY(check_all_databases_served(link_));
    for (const std::string& name : link_.cluster().keyspaces)
        if (errors::is(TRY(link_.ask_all({{"MULTI"}, {"EXISTS", name + ":"}, {"EXEC"}}, 3)).front(),
                       errors::Coordination))
            return fail(Errc::Conflict,
                        "keyspace " + name +
                            " has the mode ap, and --follow needs transactions in every keyspace. "
                            "Create that keyspace after the switch");
    has_all_marks_ = true;
    for (Lane& lane : lanes_)
        if (!TRY(lane.take_over())) has_all_marks_ = false;
    return lanes_[0].mark().source;
}

Bookmark Target::resume() const {
    const Mark& mark = lanes_[0].mark();
    return has_all_marks_ && mark.layout == layout() ? mark.resume : Bookmark();
}

bool Target::is_ahead() const {
    return std::ranges::any_of(lanes_, [offset = resume().offset](const Lane& lane) {
        return lane.mark().done.offset > offset;
    });
}

bool Target::is_mark(const KeyName& name) const {
    if (name.database != link_.cluster().databases - 1) return false;
    std::string_view key = name.key;
    if (lane_of(link_.cluster(), key) != 0) key.remove_prefix(key.find(':') + 1);
    return take_prefix(key, kMarkKey) &&
           (key.empty() || key == "-doubts" || key.starts_with(kShardSuffix));
}

Result<std::vector<KeyName>> Target::scan(uint64_t database, std::optional<std::string>& cursor) {
    auto names = TRY(scan_with_marks(database, cursor));
    std::erase_if(names, [this](const KeyName& name) {
        return is_mark(name) || (shard_ && !shard_->has(name.key));
    });
    return names;
}

// Leaves out only the marks of this Target.
Result<std::vector<KeyName>> Target::scan_with_marks(uint64_t database,
                                                     std::optional<std::string>& cursor) {
    link_.select(database);
    const auto page = TRY(link_.ask({"SCAN", *cursor, "COUNT", "1000"}));
    std::vector<KeyName> names;
    if (errors::is(page, errors::LostCursor)) {
        cursor = "0";
        return names;
    }
    if (page.items.size() != 2) return refusal(page);
    cursor = page.items[0].text.str();
    if (cursor == "0") cursor.reset();
    for (const resp::Value& key : page.items[1].items) {
        KeyName name{database, key.text.str()};
        if (!lanes_[lane_of(link_.cluster(), name.key)].owns(name))
            names.push_back(std::move(name));
    }
    return names;
}

Result<bool> Target::has_keys() {
    for (uint64_t database = 0; database < link_.cluster().databases; ++database)
        for (std::optional<std::string> cursor = "0"; cursor;)
            if (const auto names = TRY(scan(database, cursor)); !names.empty()) return true;
    return false;
}

Result<> Target::check_may_replace(const std::string& followed, const std::string& source) {
    if (followed == source || !TRY(has_keys())) return {};
    return fail(Errc::Conflict,
                (followed.empty() ? "the cluster has keys already"
                                  : "the cluster holds a copy of the Redis at " + followed) +
                    ", and --follow makes it equal to the Redis at " + source +
                    ". Add --replace to delete all keys of the cluster");
}

// Resets `default` first, because that invalidates the progress marks of all keyspaces.
Result<> Target::start_empty(const std::string& source) {
    for (Lane& lane : lanes_)
        TRY(lane.start_anew({.layout = layout(), .source = source}));
    has_all_marks_ = true;
    return {};
}

Result<> Target::start_anew(const std::string& source, const StopAsked& stop_asked) {
    TRY(start_empty(source));
    return flush(std::nullopt, stop_asked);
}

Result<> Target::delete_libraries() {
    const auto libraries = TRY(link_.ask({"FUNCTION", "LIST"}));
    if (!libraries.items.empty()) TRY(link_.demand({"FUNCTION", "FLUSH"}));
    return {};
}

// Writes `default` last, because it stores the resume position for all keyspaces.
Result<> Target::apply(std::vector<Step> steps, const Bookmark& resume) {
    for (const Step& step : steps)
        for (const KeyName& name : step.written)
            if (shard_) TRY(shard_->check_has(name.key));
    std::map<size_t, std::vector<Step>> by_lane;
    for (Step& step : steps)
        if (step.at == Position() || step.at > lanes_[step.lane].mark().done)
            by_lane[step.lane].push_back(std::move(step));
    for (const auto& [lane, own] : by_lane)
        if (lane != 0) TRY(lanes_[lane].commit(own, {}));
    if (by_lane[0].empty() && resume == lanes_[0].mark().resume) return {};
    return lanes_[0].commit(by_lane[0], resume);
}

// With several keyspaces, a flush cannot be part of a transaction. Outside one, it would delete the
// importer's progress marks, and a delayed duplicate could delete later writes.
Result<> Target::flush(std::optional<uint64_t> database, const StopAsked& stop_asked) {
    const uint64_t databases = link_.cluster().databases;
    // FLUSHALL would also delete the keys of all applications.
    const bool spares_others = shard_ || (!database && TRY(sees_keys_of_applications(link_)));
    if (lanes_.size() == 1 && database != databases - 1 && !spares_others)
        return apply(
            {{.database = database.value_or(0), .words = {database ? "FLUSHDB" : "FLUSHALL"}}},
            resume());
    if (database) return sweep(*database, stop_asked);
    // The marks of shards go first, which stops an earlier importer that still runs.
    for (uint64_t each = databases; each-- > 0;)
        TRY(sweep(each, stop_asked));
    return {};
}

Result<> Target::sweep(uint64_t database, const StopAsked& stop_asked) {
    for (std::optional<std::string> cursor = "0"; cursor;) {
        if (stop_asked()) return fail(Errc::Cancelled, "stopped");
        const auto names = TRY(shard_ ? scan(database, cursor) : scan_with_marks(database, cursor));
        std::vector<Step> steps;
        steps.reserve(names.size());
        for (const KeyName& name : names)
            steps.push_back(step_on(link_.cluster(), name, {"DEL", name.key}));
        TRY(apply(std::move(steps), resume()));
    }
    return {};
}

size_t Target::doubt_count() const {
    size_t count = 0;
    for (const Lane& lane : lanes_)
        count += lane.doubts().open().size();
    return count;
}

std::vector<KeyName> Target::some_doubts(size_t most) const {
    std::vector<KeyName> names;
    for (const Lane& lane : lanes_)
        for (const auto& [name, notes] : lane.doubts().open()) {
            if (names.size() == most) return names;
            names.push_back(name);
        }
    return names;
}

void Target::resolve(const KeyName& name) {
    lanes_[lane_of(link_.cluster(), name.key)].doubts().resolve(name);
}

Result<> Target::confirm_marks() {
    for (Lane& lane : lanes_)
        TRY(lane.commit({}, Bookmark(lane.mark().resume)));
    return {};
}

Result<> Target::tidy() {
    for (Lane& lane : lanes_)
        while (!lane.doubts().is_tidy())
            TRY(lane.commit({}, Bookmark(lane.mark().resume)));
    return {};
}

}  // namespace asterias::app::follow
