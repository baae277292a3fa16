#include "service/standby/follower.h"

#include "core/site/state.h"
#include "core/standby/keyspaces.h"
#include "core/stream/rows.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::standby {
namespace {

constexpr size_t kRunBytes = size_t{4} * 1024 * 1024, kPageBytesAtOnce = size_t{2} * 1024 * 1024;
constexpr int kEmptyRunsMax = 20;

// A page of users has the key "users.N.0" or "users.N.1" (core/users/pages.h).
bool is_page(std::string_view key) {
    return key.starts_with("users.") && (key.ends_with(".0") || key.ends_with(".1"));
}

std::string other_key_of(std::string page) {
    page.back() = page.back() == '0' ? '1' : '0';
    return page;
}

constexpr Duration kCopyTimeOfRound = seconds(2), kRecordingLook = milliseconds(2);

// Returns the copies of `ap` keyspaces that begin empty on another node.
std::vector<GroupId> moved_copies(const catalogue::Catalogue& before,
                                  const catalogue::Catalogue& after) {
    std::vector<GroupId> moved;
    for (const catalogue::Keyspace& k : before.keyspaces)
        for (const catalogue::RingCopy& old : k.ring.copies)
            if (const catalogue::RingCopy* now = after.ring_copy(old.group());
                now && (now->node != old.node || now->life != old.life))
                moved.push_back(old.group());
    return moved;
}

// Returns a run that reaches beyond `after`. A replica may need a moment to learn of a commit, so
// it asks several times. Errors: those of the source; Corrupt.
port::Task<Result<stream::Run>> next_run(stream::Source& source, GroupId group, LogIndex after) {
    for (int tries = 0; tries < kEmptyRunsMax; ++tries) {
        stream::Run run = CO_TRY(co_await source.entries(group, after, kRunBytes));
        if (run.group != group || run.after != after)
            co_return fail(Errc::Corrupt,
                           "the primary has sent other entries than those asked for");
        if (run.through > after) co_return run;
    }
    co_return fail(Errc::Unavailable,
                   "the primary has not sent the newest entries of its group " + to_string(group));
}

}  // namespace

Result<> SystemImage::take(const Bytes& key, const Bytes& record) {
    const Bytes prefix = kv::database_prefix(catalogue::kSystemKeyspace, 0);
    if (!key.view().starts_with(prefix.view())) return {};
    const std::string name(key.view().substr(prefix.size()));
    if (name != catalogue::kRecordKey && !is_page(name)) return {};
    values_.erase(name);
    if (record.empty()) return {};
    const kv::Record decoded = TRY(kv::decode_record(record));
    values_[name] = Bytes::copy(decoded.value.view());
    return {};
}

port::Task<Result<>> SystemImage::copy(stream::Source& source, LogIndex at_least) {
    values_.clear();
    Cursor cursor{.after = at_least};
    stream::KeyRange range;
    do {
        const stream::Slice slice = CO_TRY(co_await source.slice(kSystemGroup, range, at_least));
        for (const stream::Row& row : slice.rows)
            CO_TRY(take(row.key, row.record));
        cursor.whole_from = std::max(cursor.whole_from, slice.applied);
        range.from = slice.next;
    } while (!range.from.empty());
    cursor_ = cursor;
    co_return Result<>();
}

port::Task<Result<bool>> SystemImage::advance_to(stream::Source& source, LogIndex entry) {
    if (cursor_.is_copying) CO_TRY(co_await copy(source, entry));
    while (cursor_.after < entry) {
        const auto run = co_await next_run(source, kSystemGroup, cursor_.after);
        cursor_.is_copying = !run && run.error().code == Errc::NotFound;
        if (!run) co_return std::unexpected(run.error());
        for (const stream::Effects& effects : run->effects) {
            if (effects.index > entry) break;
            const auto writes = CO_TRY(stream::writes_of(kSystemGroup, effects.payload));
            for (const kv::Write& write : writes)
                if (write.until.empty()) CO_TRY(take(write.key, write.record));
        }
        cursor_.after = std::min(run->through, entry);
    }
    co_return cursor_.is_at(entry);
}

Result<catalogue::Catalogue> SystemImage::catalogue() const {
    const auto found = values_.find(catalogue::kRecordKey);
    if (found == values_.end()) return fail(Errc::Corrupt, "the primary has sent no catalogue");
    return catalogue::decode_catalogue(found->second);
}

// The pages come first, or with the section that names them.
port::Task<Result<>> SystemImage::store_users(Claim& claim, const catalogue::Catalogue& source) {
    const uint64_t generation = claim.catalogue().generation;
    if (with_users_of(claim.catalogue(), source).generation == generation) co_return Result<>();
    const Claim::Change nothing = [](Record&, catalogue::Catalogue&) { return Result<>(); };
    std::vector<kv::Command> commands, deletions;
    size_t bytes = 0;
    for (const auto& [key, page] : values_) {
        if (!is_page(key) || stored_pages_[key] == page) continue;
        if (const std::string other = other_key_of(key); !values_.contains(other))
            deletions.push_back(on_key(kv::Op::Del, other));
        commands.push_back(on_key(kv::Op::Set, key, page));
        bytes += page.size();
        if (bytes < kPageBytesAtOnce) continue;
        CO_TRY(co_await claim.store(nothing, std::exchange(commands, {})));
        bytes = 0;
    }
    commands.insert(commands.end(), deletions.begin(), deletions.end());
    Claim::Change adopt = [&source](Record&, catalogue::Catalogue& own) -> Result<> {
        own = with_users_of(own, source);
        return {};
    };
    CO_TRY(co_await claim.store(std::move(adopt), std::move(commands)));
    stored_pages_ = values_;
    co_return Result<>();
}

Tally::Tally(Registry& registry)
    : moments(registry.counter("asterias_standby_moments_total",
                               "Moments of the primary that this node has applied to its site.")),
      staged_bytes(registry.counter(
          "asterias_standby_staged_bytes_total",
          "Bytes of changes and copies that this node has brought from the primary to its site.")),
      copies(registry.counter("asterias_standby_copies_total",
                              "Times that this node began to copy a whole group of the primary, "
                              "because the group was new or its entries were gone.")) {}

void Tally::note_moment(const stream::Moment& recorded, std::optional<Instant> when) {
    if (!when && shown.moment && shown.moment->number == recorded.number) return;
    shown.moment =
        stream::Moment{recorded.timeline, recorded.number, recorded.label_ms, recorded.generation};
    received = when;
}

Result<> Follower::vital(Result<> result) {
    is_spent_ |= !result;
    return result;
}

port::Task<Result<>> Follower::begin() {
    CO_TRY(vital(co_await claim_.take()));
    const Record& record = claim_.record();
    if (record.stage != Record::Stage::Following)
        co_return vital(fail(Errc::Conflict, "this site has been promoted"));
    seen_ = record.seen;
    CO_TRY(vital(co_await finish_moment(groups_)));
    if (const auto& moment = claim_.record().moment) tally_.note_moment(*moment, std::nullopt);
    co_return Result<>();
}

port::Task<Result<>> Follower::round() {
    CO_TRY(co_await choose_moment());
    if (!has_work_left_) {
        release();
        co_return Result<>();
    }
    const Result<> staged = co_await stage_moment();
    release();
    co_return staged;
}

// The source waits if it has no newer moment, so a round with work left asks for the old one too.
port::Task<Result<>> Follower::choose_moment() {
    const uint64_t after = moment_ ? moment_->number - has_work_left_ : 0;
    auto moments = CO_TRY(co_await source_.moments(after));
    if (moments.empty() || (moment_ && moments.back().number <= moment_->number))
        co_return Result<>();
    if (!moments.back().find(kSystemGroup))
        co_return fail(Errc::Corrupt, "the primary has sent a moment without keyspace system");
    moment_ = std::move(moments.back());
    received_ = access_.now();
    has_work_left_ = true;
    co_return Result<>();
}

// Many groups copy at once, and share one write of the record.
port::Task<Result<>> Follower::record_stamps() {
    const stream::Lineage needed = seen_;
    while (is_recording_ && !access_.closing())
        co_await access_.pause(kRecordingLook);
    if (claim_.record().seen.has(needed)) co_return Result<>();
    Claim::Change note = [this](Record& record, catalogue::Catalogue&) -> Result<> {
        record.seen = seen_;
        return {};
    };
    is_recording_ = true;
    Result<> stored = co_await claim_.store(std::move(note));
    is_recording_ = false;
    co_return vital(std::move(stored));
}

port::Task<Result<>> Follower::stage_moment() {
    has_work_left_ =
        CO_TRY(co_await system_.advance_to(source_, moment_->find(kSystemGroup)->index));
    if (!has_work_left_) co_return Result<>();
    CO_TRY(co_await record_stamps());
    const catalogue::Catalogue source = CO_TRY(system_.catalogue());
    CO_TRY(vital(co_await system_.store_users(claim_, source)));
    CO_TRY(vital(co_await place_groups(source)));
    std::vector<GroupId> wanted = data_groups(claim_.catalogue());
    std::erase_if(wanted, [&](GroupId group) {
        return !moment_->find(group) || !(source.of(group) || source.ring_copy(group));
    });
    Groups::Work stage_one = [this, until = access_.now() + kCopyTimeOfRound](GroupId group) {
        return stage_group(group, moment_->find(group)->index, until);
    };
    const Result<> staged = co_await groups_.for_each(wanted, std::move(stage_one));
    // A copy of an `ap` keyspace agrees with no other group, so only its first copy is waited for.
    std::vector<Mark> marks;
    bool is_whole = true;
    tally_.shown.groups_to_copy = 0;
    for (const GroupId group : wanted) {
        const Report* report = groups_.report(group);
        const LogIndex end = moment_->find(group)->index;
        tally_.shown.groups_to_copy += report && report->progress.cursor.is_copying;
        if (report && report->progress.cursor.is_at(end))
            marks.push_back({group, end, report->progress.staged});
        else
            is_whole &= !source.of(group) && (!report || claim_.record().moment);
    }
    CO_TRY(staged);
    if (is_whole) CO_TRY(vital(co_await record_and_apply(kept_of(source), std::move(marks))));
    has_work_left_ = tally_.shown.groups_to_copy > 0 && has_copied_;
    has_copied_ = false;
    co_return Result<>();
}

// `source` outlives the task.
port::Task<Result<>> Follower::place_groups(const catalogue::Catalogue& source) {
    Claim::Change place = [this, &source](Record& record, catalogue::Catalogue& own) -> Result<> {
        catalogue::Catalogue next =
            TRY(with_groups_of(own, source, record.first_unused, access_.births(own)));
        for (const GroupId group : moved_copies(own, next)) {
            std::erase_if(record.marks, [group](const Mark& mark) { return mark.group == group; });
            groups_.forget(group);
        }
        own = std::move(next);
        record.first_unused = std::max(record.first_unused, source.next);
        return {};
    };
    Record record{.first_unused = claim_.record().first_unused};
    catalogue::Catalogue own = claim_.catalogue();
    CO_TRY(place(record, own));
    if (own.generation == claim_.catalogue().generation) co_return Result<>();
    co_return co_await claim_.store(std::move(place));
}

port::Task<Result<>> Follower::stage_group(GroupId group, LogIndex end, Instant copy_until) {
    CO_TRY(co_await groups_.enlist(group));
    Cursor cursor = groups_.report(group)->progress.cursor;
    const auto has_to_begin = [&cursor] { return cursor.is_copying && cursor.next.empty(); };
    while (!has_to_begin() && cursor.after < end) {
        const auto run = co_await next_run(source_, group, cursor.after);
        if (!run && run.error().code != Errc::NotFound) co_return std::unexpected(run.error());
        if (!run) {
            log_.warn("the primary has dropped entries of keyspace " +
                      node::keyspace_name(claim_.catalogue(), group) +
                      " that this site lacks, so its group " + to_string(group) +
                      " is copied anew");
            cursor = {.is_copying = true};
            break;
        }
        std::vector<Order> orders = CO_TRY(orders_for(cursor, *run, end));
        cursor = orders.back().cursor;
        CO_TRY(co_await stage(group, std::move(orders)));
    }
    if (has_to_begin()) {
        cursor = {.after = end, .is_copying = true};
        tally_.copies.add();
    }
    for (bool goes_on = cursor.is_copying; goes_on;) {
        const stream::KeyRange rest{.from = cursor.next};
        stream::Slice slice = CO_TRY(co_await source_.slice(group, rest, cursor.after));
        if (slice.applied < cursor.after)
            co_return fail(Errc::Corrupt, "the primary has sent older rows than those asked for");
        CO_TRY(co_await record_stamps());
        std::vector<Order> orders = orders_for(cursor, std::move(slice));
        cursor = orders.back().cursor;
        for (const Order& order : orders)
            tally_.shown.copied_bytes += order.writes.size();
        CO_TRY(co_await stage(group, std::move(orders)));
        has_copied_ = true;
        goes_on = cursor.is_copying && access_.now() < copy_until;
    }
    co_return Result<>();
}

port::Task<Result<>> Follower::stage(GroupId group, std::vector<Order> orders) {
    for (Order& order : orders) {
        order.batch = groups_.report(group)->progress.staged + 1;
        tally_.staged_bytes.add(order.writes.size());
        CO_TRY(co_await groups_.give(group, std::move(order)));
    }
    co_return Result<>();
}

port::Task<Result<>> Follower::record_and_apply(Bytes source, std::vector<Mark> marks) {
    Claim::Change commit = [&](Record& record, catalogue::Catalogue& own) -> Result<> {
        std::erase_if(record.marks, [&](const Mark& old) {
            return !own.ring_copy(old.group) || std::ranges::count(marks, old.group, &Mark::group);
        });
        record.marks.insert(record.marks.end(), marks.begin(), marks.end());
        record.is_adopted &= record.catalogue == source;
        record.catalogue = source;
        if (!record.moment) {
            site::State state = site::state_of(own);
            state.copy = record.epoch;
            own = TRY(site::with_state(own, state));
        }
        record.moment = moment_;
        return {};
    };
    const bool is_first = !claim_.record().moment;
    CO_TRY(co_await claim_.store(std::move(commit)));
    CO_TRY(co_await finish_moment(groups_));
    tally_.note_moment(*moment_, received_);  // only now does every read have it
    tally_.moments.add();
    if (is_first) log_.info("this site has a whole copy of the primary, and serves reads");
    co_return Result<>();
}

// The primary may drop the staged entries, because a quorum of this site's disks has them.
void Follower::release() const {
    std::vector<stream::Position> positions;
    if (system_.position()) positions.push_back({kSystemGroup, system_.position()});
    for (const GroupId group : data_groups(claim_.catalogue()))
        if (const Report* report = groups_.report(group))
            positions.push_back({group, report->progress.cursor.after});
        else if (const Mark* mark = claim_.record().mark_of(group))
            positions.push_back({group, mark->index});
    std::ranges::sort(positions, {}, &stream::Position::group);
    source_.release(stream::Reader::Standby, positions);
}

}  // namespace asterias::standby
