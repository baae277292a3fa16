#include "service/standby/groups.h"

#include "core/catalogue/rings.h"
#include "core/standby/group.h"
#include "core/standby/keyspaces.h"
#include "core/stream/types.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::standby {
namespace {

constexpr size_t kGroupsAtOnce = 16;
constexpr Duration kOrderTimeout = seconds(3), kLeftOutFor = seconds(5);
// Above the streams of clients and transactions, whose commands may wait for these orders.
constexpr uint64_t kOrderStreams = uint64_t{7} << 60;

// A group lacks batches only if a recovery of this site has lost them. It then applies those that
// it has, and is whole again at the next moment.
uint64_t last_batch(const Report& report, const Mark& mark) {
    return std::min(mark.batch, report.progress.staged);
}

// An intent may have been decided in another group.
bool may_change(const Report& report, const Mark& mark) {
    const Progress& progress = report.progress;
    if (report.state == RoleState::Copies) return progress.cursor.is_at(mark.index);
    return report.state == RoleState::Applies || progress.applied < last_batch(report, mark) ||
           !progress.intents.empty();
}

// The references of the following tasks outlive them.
port::Task<Result<>> hide_group(Groups& groups, GroupId group) {
    CO_TRY(co_await groups.give(group, Order{.verb = Verb::Hide}));
    co_return Result<>();
}

port::Task<Result<>> apply_batches(Groups& groups, GroupId group) {
    const Mark mark = *groups.claim().record().mark_of(group);
    const Report* report = groups.report(group);
    if (!report || report->state != RoleState::Applies) co_return Result<>();  // a copy was down
    const Order apply{
        .verb = Verb::Apply, .batch = last_batch(*report, mark), .position = mark.index};
    do
        CO_TRY(co_await groups.give(group, apply));
    while (groups.report(group)->progress.applied < apply.batch);
    co_return Result<>();
}

port::Task<Result<>> settle_intents(Groups& groups, GroupId group) {
    const Report* report = groups.report(group);
    if (!report || report->state != RoleState::Applies) co_return Result<>();
    Order settle{.verb = Verb::Settle};
    for (const Prepared& intent : report->progress.intents) {
        const Report* anchor = groups.report(intent.anchor);
        // Without its decisions, half a transaction would be shown.
        if (!anchor && groups.claim().record().mark_of(intent.anchor))
            co_return fail(Errc::Unavailable, "a group of this site has not answered");
        if (anchor && std::ranges::count(anchor->progress.decisions, intent.id))
            settle.committed.push_back(intent.id);
    }
    do
        CO_TRY(co_await groups.give(group, settle));
    while (groups.report(group)->state == RoleState::Applies);
    co_return Result<>();
}

}  // namespace

std::vector<GroupId> data_groups(const catalogue::Catalogue& catalogue) {
    std::vector<GroupId> groups = node::groups_with_rings(catalogue);
    std::erase_if(groups, [&catalogue](GroupId group) {
        const catalogue::RingCopy* copy = catalogue.ring_copy(group);
        return group == kSystemGroup || (copy && is_lost(catalogue, *copy));
    });
    return groups;
}

const Report* Groups::report(GroupId group) const {
    const auto found = reports_.find(group);
    return found == reports_.end() ? nullptr : &found->second;
}

port::Task<Result<LogIndex>> Groups::give(GroupId group, Order order) {
    order.epoch = claim_.record().epoch;
    const Duration within = kOrderTimeout + microseconds(order.writes.size());
    const execute::StreamId stream(kOrderStreams + group.value);
    const auto outcome = co_await claim_.access().ask(group, command_of(order), within, stream);
    reports_.erase(group);
    if (!outcome) co_return fail(Errc::Closed, "this node is stopping");
    if (outcome->reply.kind != kv::Reply::Kind::Bulk) {
        is_taken_over_ |= outcome->reply.text.view().ends_with(kTakenOver);
        const catalogue::RingCopy* copy = claim_.catalogue().ring_copy(group);
        co_return fail(Errc::Unavailable,
                       "keyspace " + node::keyspace_name(claim_.catalogue(), group) +
                           (copy ? " on node " + to_string(copy->node) : "") +
                           " of this site has answered: " + outcome->reply.text.str());
    }
    Report report = CO_TRY(stream::decode<Report>(outcome->reply.text));
    reports_[group] = std::move(report);
    co_return outcome->evidence.index;
}

port::Task<Result<>> Groups::enlist(GroupId group) {
    if (report(group)) co_return Result<>();
    Order follow{.verb = Verb::Follow, .pairing = claim_.record().pairing};
    if (const Mark* mark = claim_.record().mark_of(group); mark && mark->batch == 0)
        follow.position = mark->index;
    CO_TRY(co_await give(group, std::move(follow)));
    co_return Result<>();
}

bool Groups::may_be_down(GroupId group) const {
    return may_be_down_ == MayBeDown::Any ||
           (may_be_down_ == MayBeDown::Copies && claim_.catalogue().ring_copy(group));
}

port::Task<Result<>> Groups::for_each(std::vector<GroupId> groups, Work work) {
    node::ClusterAccess& access = claim_.access();
    const std::vector<catalogue::Birth> connected = access.births(claim_.catalogue());
    std::erase_if(left_out_until_, [&](const auto& one) { return one.second <= access.now(); });
    std::erase_if(groups, [&](GroupId group) {
        if (left_out_until_.contains(group)) return true;
        const catalogue::RingCopy* copy = claim_.catalogue().ring_copy(group);
        if (!copy || !may_be_down(group)) return false;
        const catalogue::Member* home = claim_.catalogue().find(copy->node);
        return !home || (home->active() &&
                         !std::ranges::count(connected, copy->node, &catalogue::Birth::node));
    });
    std::vector<port::Task<Result<>>> workers;
    while (workers.size() < std::min(groups.size(), kGroupsAtOnce))
        workers.push_back(work_off(groups, work));
    const auto results = co_await access.run_all(std::move(workers));
    for (const Result<>& result : results)
        if (!result) co_return result;
    co_return Result<>();
}

// The arguments outlive the task.
port::Task<Result<>> Groups::work_off(std::vector<GroupId>& left, const Work& work) {
    Result<> first;
    while (!left.empty()) {
        const GroupId group = left.back();
        left.pop_back();
        Result<> done = co_await work(group);
        if (done) continue;
        if (may_be_down(group))
            left_out_until_[group] = claim_.access().now() + kLeftOutFor;
        else if (first)
            first = std::move(done);
    }
    co_return first;
}

port::Task<Result<>> finish_moment(Groups& groups) {
    Claim& claim = groups.claim();
    const std::vector<GroupId> all = data_groups(claim.catalogue());
    CO_TRY(co_await groups.for_each(all, std::bind_front(&Groups::enlist, &groups)));
    if (!claim.record().moment) co_return Result<>();
    std::optional<catalogue::Catalogue> source;
    if (!claim.record().is_adopted)
        source = CO_TRY(catalogue::decode_catalogue(claim.record().catalogue));
    std::vector<GroupId> changing, hidden;
    for (const GroupId group : all) {
        const Report* report = groups.report(group);
        const Mark* mark = claim.record().mark_of(group);
        const bool changes = report && mark && may_change(*report, *mark);
        const bool goes = source && claim.catalogue().of(group) && !source->of(group);
        if (changes) changing.push_back(group);
        if (changes || goes) hidden.push_back(group);
    }
    CO_TRY(co_await groups.for_each(hidden, std::bind_front(hide_group, std::ref(groups))));
    if (source) {
        Claim::Change adopt = [&source](Record& record, catalogue::Catalogue& own) -> Result<> {
            own = with_keyspaces_of(own, *source);
            record.is_adopted = true;
            return {};
        };
        CO_TRY(co_await claim.store(std::move(adopt)));
    }
    CO_TRY(co_await groups.for_each(changing, std::bind_front(apply_batches, std::ref(groups))));
    co_return co_await groups.for_each(changing, std::bind_front(settle_intents, std::ref(groups)));
}

}  // namespace asterias::standby
