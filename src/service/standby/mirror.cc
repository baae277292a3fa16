#include "service/standby/mirror.h"

#include "base/backoff.h"
#include "core/standby/keyspaces.h"
#include "core/stream/types.h"
#include "service/standby/follower.h"
#include "service/standby/groups.h"
#include "service/stream/system_keys.h"

namespace asterias::standby {
namespace {

using catalogue::Catalogue;
using site::Phase;

constexpr Duration kFirstRetry = milliseconds(50), kLastRetry = seconds(1);

// The references of the following tasks outlive them.
port::Task<Result<>> close_group(Groups& groups, std::vector<stream::Position>& ends,
                                 GroupId group) {
    const LogIndex entry = CO_TRY(co_await groups.give(group, Order{.verb = Verb::Close}));
    ends.push_back({group, entry});
    co_return Result<>();
}

port::Task<Result<>> reopen_group(Groups& groups, GroupId group) {
    CO_TRY(co_await groups.give(group, Order{.verb = Verb::Reopen}));
    co_return Result<>();
}

port::Task<Result<>> promote_group(Groups& groups, bool is_forced, GroupId group) {
    Order promote{.verb = Verb::Promote, .is_forced = is_forced};
    if (const Mark* mark = groups.claim().record().mark_of(group)) promote.position = mark->index;
    CO_TRY(co_await groups.give(group, std::move(promote)));
    co_return Result<>();
}

// The old primary takes the entry that promoted a group too, because that may restart a move.
Bytes fork_of(const Groups& groups, const std::vector<GroupId>& promoted) {
    Fork fork{*groups.claim().record().moment};
    fork.moment.wal.clear();
    fork.moment.groups.clear();
    for (const GroupId group : promoted)
        if (const Report* report = groups.report(group); report && report->since)
            fork.moment.groups.push_back({group, report->since.prev()});
    return stream::encode(fork);
}

}  // namespace

class Mirror::Impl {
public:
    Impl(node::ClusterAccess& cluster, Registry& registry, Log named)
        : access(cluster), log(named), tally(registry) {}

    node::ClusterAccess& access;
    Log log;
    Tally tally;
};

Mirror::Mirror(node::ClusterAccess& access, Registry& registry, Log log)
    : impl_(std::make_unique<Impl>(access, registry, log)) {}

Mirror::~Mirror() = default;

port::Task<> Mirror::follow(stream::Source& source, stream::Lineage& seen,
                            std::function<bool()> goes_on) {
    node::ClusterAccess& access = impl_->access;
    Tally& tally = impl_->tally;
    tally.shown = {};
    SystemImage system;
    std::optional<Follower> follower;
    Backoff backoff(kFirstRetry, kLastRetry);
    while (!access.closing() && goes_on()) {
        const bool begins = !follower || follower->is_spent();
        // The image may have entries whose stamp the last follower could not record.
        if (begins) system = {};
        if (begins) follower.emplace(access, source, seen, system, tally, impl_->log);
        port::Task<Result<>> step = begins ? follower->begin() : follower->round();
        const Result<> done = co_await std::move(step);
        if (done && !begins) {
            tally.shown.trouble.clear();
            backoff.reset();
        }
        if (done || access.closing()) continue;
        if (std::exchange(tally.shown.trouble, done.error().context) != done.error().context)
            impl_->log.info("following the primary: " + done.error().context);
        co_await access.pause(backoff.next());
    }
}

// The label depends on the clocks of both sites. The time since the moment arrived does not, and
// keeps a clock that is behind from hiding a lost connection.
Following Mirror::following() const {
    const Tally& tally = impl_->tally;
    Following shown = tally.shown;
    if (!shown.moment) return shown;
    const Duration by_label = milliseconds(impl_->access.wall().millis() - shown.moment->label_ms);
    shown.lag =
        std::max(by_label, tally.received ? impl_->access.now() - *tally.received : Duration());
    return shown;
}

port::Task<Result<std::optional<stream::Moment>>> Mirror::recorded_moment() {
    Record record = CO_TRY(co_await read_record(impl_->access));
    co_return std::move(record.moment);
}

// A group that the moment lacks holds no keys, unless it is a copy of an `ap` keyspace.
port::Task<Result<bool>> Mirror::has_reached(std::vector<stream::Position> ends) {
    const Record record = CO_TRY(co_await read_record(impl_->access));
    if (!record.moment) co_return false;
    const Catalogue source = CO_TRY(catalogue::decode_catalogue(record.catalogue));
    co_return std::ranges::all_of(ends, [&](const stream::Position& end) {
        if (const Mark* mark = record.mark_of(end.group)) return mark->index >= end.index;
        return !source.ring_copy(end.group);
    });
}

port::Task<Result<std::vector<stream::Position>>> Mirror::close_groups() {
    Claim claim(impl_->access, {Phase::Closing, Phase::HandedOver, Phase::Fencing, Phase::Fenced});
    CO_TRY(co_await claim.take());
    Groups groups(claim, Groups::MayBeDown::None);
    const std::vector<GroupId> all = data_groups(claim.catalogue());
    std::vector<stream::Position> ends;
    CO_TRY(co_await groups.for_each(
        all, std::bind_front(close_group, std::ref(groups), std::ref(ends))));
    const auto newest = CO_TRY(co_await impl_->access.read_record());
    if (data_groups(newest.catalogue) != all)
        co_return fail(Errc::Unavailable, "a keyspace has changed while the groups were closing");
    std::ranges::sort(ends, {}, &stream::Position::group);
    co_return ends;
}

port::Task<Result<>> Mirror::open_groups() {
    Claim claim(impl_->access, {Phase::Reopening});
    CO_TRY(co_await claim.take());
    Groups groups(claim, Groups::MayBeDown::Any);
    const std::vector<GroupId> all = data_groups(claim.catalogue());
    CO_TRY(co_await groups.for_each(all, std::bind_front(reopen_group, std::ref(groups))));
    Claim::Change conclude = [&](Record& record, Catalogue&) -> Result<> {
        record.late = all;
        std::erase_if(record.late, [&groups](GroupId group) { return groups.report(group); });
        return {};
    };
    co_return co_await claim.store(std::move(conclude));
}

port::Task<Result<Bytes>> Mirror::promote(bool is_forced) {
    Claim claim(impl_->access, {Phase::Promoting});
    CO_TRY(co_await claim.take());
    if (claim.record().stage == Record::Stage::Promoted) co_return claim.record().fork;
    if (!claim.record().moment)
        co_return fail(Errc::NotFound, "this site has no whole copy of the primary yet");
    Groups groups(claim, is_forced ? Groups::MayBeDown::Copies : Groups::MayBeDown::None);
    if (claim.record().stage == Record::Stage::Following) {
        CO_TRY(co_await finish_moment(groups));
        Claim::Change begin = [](Record& record, Catalogue&) -> Result<> {
            record.stage = Record::Stage::Promoting;
            return {};
        };
        CO_TRY(co_await claim.store(std::move(begin)));
    }
    const Catalogue source = CO_TRY(catalogue::decode_catalogue(claim.record().catalogue));
    const std::vector<GroupId> all = data_groups(with_keyspaces_of(claim.catalogue(), source));
    CO_TRY(
        co_await groups.for_each(all, std::bind_front(promote_group, std::ref(groups), is_forced)));
    Claim::Change conclude = [&](Record& record, Catalogue& own) -> Result<> {
        own = promoted(own, source, record, is_forced);
        record.stage = Record::Stage::Promoted;
        record.fork = is_forced ? Bytes() : fork_of(groups, all);
        record.late = all;
        std::erase_if(record.late, [&groups](GroupId group) {
            return groups.report(group) && groups.report(group)->state == RoleState::Serves;
        });
        return {};
    };
    CO_TRY(co_await claim.store(std::move(conclude)));
    co_return claim.record().fork;
}

port::Task<Result<bool>> Mirror::open_late_copies() {
    Record stored = CO_TRY(co_await read_record(impl_->access));
    if (stored.late.empty()) co_return true;
    Claim claim(impl_->access, {Phase::Serving});
    claim.resume(std::move(stored));
    Groups groups(claim, Groups::MayBeDown::Any);
    Claim::Change forget = [&groups](Record& record, Catalogue& own) -> Result<> {
        std::erase_if(record.late, [&](GroupId group) {
            const Report* report = groups.report(group);
            return own.has_removed(group) || (report && report->state == RoleState::Serves);
        });
        return {};
    };
    CO_TRY(co_await claim.store(forget));
    // Each of the two orders does nothing to a group in the state that the other one ends.
    const std::vector<GroupId> late = claim.record().late;
    CO_TRY(co_await groups.for_each(late, std::bind_front(reopen_group, std::ref(groups))));
    CO_TRY(co_await groups.for_each(late, std::bind_front(promote_group, std::ref(groups), true)));
    CO_TRY(co_await claim.store(forget));
    co_return claim.record().late.empty();
}

port::Task<Result<>> Mirror::rejoin(Bytes fork) {
    std::optional<stream::Moment> moment;
    if (!fork.empty()) moment = CO_TRY(stream::decode<Fork>(fork)).moment;
    Claim claim(impl_->access, {Phase::Rejoining});
    CO_TRY(co_await claim.take());
    Claim::Change begin = [&moment](Record& record, Catalogue& own) -> Result<> {
        record = {.epoch = record.epoch, .pairing = record.epoch, .first_unused = own.next};
        if (!moment) return {};
        record.moment = moment;
        record.catalogue = kept_of(own);
        for (const auto& [group, index] : moment->groups)
            record.marks.push_back({group, index});
        return {};
    };
    // The logs of a standby do not continue the history that this site has stamped as the primary.
    std::vector<kv::Command> forget{
        on_key(kv::Op::Del, stream::lineage_key(stream::Reader::Standby))};
    co_return co_await claim.store(std::move(begin), std::move(forget));
}

}  // namespace asterias::standby
