#include "service/standby/groups.h"

#include "core/catalogue/rings.h"
#include "core/standby/group.h"
#include "core/stream/codec.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::standby {
namespace {

constexpr size_t kGroupsAtOnce = 16;
constexpr Duration kOrderTimeout = seconds(3), kLeftOutFor = seconds(5);
// Above the streams of clients and transactions, whose commands may wait for these orders.
constexpr uint64_t kOrderStreams = uint64_t{7} << 60;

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

}  // namespace asterias::standby
