#include "service/cluster/repair/comparer.h"

#include <algorithm>

#include "service/cluster/calls.h"
#include "service/cluster/repair/copy_reader.h"

namespace asterias::node {
namespace {

using Found = ComparedCopy::State;

constexpr uint64_t kSliceBytesLeast = 16 * 1024;
constexpr Duration kLookTime = seconds(1), kFreezeTime = milliseconds(2500);
constexpr Duration kPaceLook = seconds(1);
constexpr Duration kReadTime = seconds(60);
constexpr int kFailuresMax = 3;   // failures per slice before a replica is left out
constexpr int kAttemptsMax = 40;  // attempts per slice
constexpr Duration kAttemptPause = milliseconds(250);

Duration time_for(ScrubRequest::Step step) {
    if (step == ScrubRequest::Step::Freeze) return kFreezeTime;
    const bool reads = step == ScrubRequest::Step::Digest || step == ScrubRequest::Step::Keep;
    return reads ? kReadTime : kLookTime;
}

std::vector<NodeId> nodes_where(const Comparison& comparison, const auto& fits) {
    std::vector<NodeId> nodes;
    for (const ComparedCopy& copy : comparison.copies)
        if (fits(copy)) nodes.push_back(copy.node);
    return nodes;
}

void leave_out(ComparedCopy& copy, const Error& why) {
    copy.state = Found::Absent;
    copy.why = short_reason(why.context);
}

void take_health(ComparedCopy& copy, const ScrubReply& reply) {
    copy.repairs = reply.repairs;
    if (reply.health == ScrubReply::Health::Well || copy.state == Found::Unreadable) return;
    copy.state = reply.health == ScrubReply::Health::Damaged ? Found::Damaged : Found::Unreadable;
    copy.why = short_reason(reply.why);
}

// Counts failures, and leaves out replicas with too many. Returns the first error of the others.
Result<void> count_failures(Comparison& comparison,
                            const std::map<NodeId, Result<ScrubReply>>& replies,
                            std::map<NodeId, int>& failures) {
    Result<void> first;
    for (const auto& [node, reply] : replies) {
        if (reply) continue;
        if (reply.error().code != Errc::Limit && ++failures[node] >= kFailuresMax)
            leave_out(*comparison.on(node), reply.error());
        else if (first)
            first =
                fail(Errc::Unavailable, "node " + to_string(node) + ": " + reply.error().context);
    }
    return first;
}

}  // namespace

Comparer::Comparer(ClusterAccess& access, ReplicaChanger& replicas, Registry& registry)
    : access_(access),
      replicas_(replicas),
      comparisons_(
          registry.counter("asterias_scrub_comparisons_total",
                           "Comparisons of the replicas of a keyspace that this node ran.")),
      differences_(registry.counter(
          "asterias_scrub_differences_total",
          "Comparisons that this node ran, and that found a difference between replicas.")) {}

port::Task<Result<admin::GroupMembers>> Comparer::members_of(GroupId group) {
    const std::string name = keyspace_name(*access_.catalogue(), group);
    if (name.empty()) co_return fail(Errc::NotFound, "the keyspace was dropped");
    auto members = co_await replicas_.members(name);
    if (members && members->group != group.value)
        co_return fail(Errc::NotFound, "the keyspace was dropped");
    co_return members;
}

port::Task<Result<Comparison>> Comparer::compare(GroupId group, ComparePlan plan) {
    const auto members = CO_TRY(co_await members_of(group));
    Comparison found = comparison_of(members);
    if (plan.damaged && !found.on(plan.damaged)) co_return found;
    if (plan.damaged) found.on(plan.damaged)->state = Found::Unreadable;
    ScrubRequest request{.cluster = access_.identity().founding.cluster,
                         .group = group,
                         .replica = {},
                         .notes_damage = plan.notes_damage};
    const auto asked = nodes_where(found, [](const auto& c) { return !c.is_faulty(); });
    const Replies looks = co_await ask(found, asked, request);
    for (const auto& [node, reply] : looks)
        if (!reply && !(reply.error().code == Errc::Timeout && found.on(node)->is_read() &&
                        members.on(node.value)->heard == true))  // it is only busy, so ask again
            leave_out(*found.on(node), reply.error());
    while (!plan.needs_quorum || found.check_quorum()) {
        const Instant began = access_.now();
        const uint64_t rate = plan.pace().value_or(0);
        request.slice.bytes =
            rate ? std::clamp(rate / 2, kSliceBytesLeast, kSliceBytesMax) : kSliceBytesMax;
        const auto digests = CO_TRY(co_await agreed_digests(found, request));
        if (digests.empty()) break;
        const auto right = judge_slice(found, digests, request.slice);
        if (!right) break;
        found.records += right->records;
        found.bytes += right->bytes;
        if (plan.progress) plan.progress(found);
        if (right->next.empty()) break;
        if (right->next <= request.slice.from)
            co_return fail(Errc::Unavailable, "a node named an impossible end of a slice");
        request.slice.from = right->next;
        if (!co_await keep_pace(plan.pace, began, right->bytes))
            co_return fail(Errc::Cancelled, "the comparison was cancelled");
    }
    comparisons_.add();
    if (!found.nodes(Found::Differs).empty() || !found.nodes(Found::Disputed).empty())
        differences_.add();
    co_return found;
}

port::Task<bool> Comparer::keep_pace(ComparePace pace, Instant began, uint64_t bytes) {
    for (auto rate = pace(); rate && !access_.closing(); rate = pace()) {
        const Duration left = began + time_at_rate(bytes, *rate) - access_.now();
        if (left <= Duration()) co_return true;
        co_await access_.pause(std::min(left, kPaceLook));
    }
    co_return false;
}

port::Task<Result<Digests>> Comparer::agreed_digests(Comparison& comparison, ScrubRequest request) {
    std::map<NodeId, int> failures;
    Digests before;
    std::string trouble = "the replicas keep changing their answers";
    for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
        if (access_.closing()) co_return fail(Errc::Closed, "this node is stopping");
        request.token = access_.shard().entropy().next();
        auto digests = co_await take_digests(comparison, request, failures);
        if (digests && (are_equal(*digests) || split_alike(before, *digests))) co_return digests;
        if (digests) {
            before = std::move(*digests);
            continue;
        }
        trouble = digests.error().context;
        // Release held replicas. The pause is random, because two comparisons may be colliding.
        request.step = ScrubRequest::Step::Release;
        co_await ask(comparison,
                     nodes_where(comparison,
                                 [&](const ComparedCopy& c) {
                                     return c.is_read() || c.node == comparison.leader;
                                 }),
                     request);
        co_await access_.pause(kAttemptPause * static_cast<int64_t>(request.token % 64 + 1) / 64);
        CO_TRY(co_await follow_leader(comparison));
    }
    co_return fail(Errc::Unavailable,
                   "the replicas could not be compared at a common log position: " + trouble);
}

port::Task<Result<void>> Comparer::follow_leader(Comparison& comparison) {
    const auto members = CO_TRY(co_await members_of(comparison.group));
    comparison.leader = NodeId(members.leader);
    const ComparedCopy* copy = comparison.on(comparison.leader);
    const auto* member = members.on(members.leader);
    if (!copy || !member || copy->replica.value != member->replica)
        co_return fail(Errc::Unavailable, "the members of the keyspace have changed");
    co_return Result<void>{};
}

// The followers pause first. The leader is ahead of them or soon will be, so all replicas can reach
// the log position at which the leader takes its snapshot.
port::Task<Result<Digests>> Comparer::take_digests(Comparison& comparison, ScrubRequest request,
                                                   std::map<NodeId, int>& failures) {
    const NodeId leader = comparison.leader;
    if (std::ranges::none_of(comparison.copies, &ComparedCopy::is_read)) co_return Digests{};
    request.step = ScrubRequest::Step::Hold;
    const auto followers = nodes_where(
        comparison, [leader](const ComparedCopy& c) { return c.is_read() && c.node != leader; });
    const Replies held = co_await ask(comparison, followers, request);
    CO_TRY(count_failures(comparison, held, failures));
    for (const auto& [node, reply] : held)
        if (reply) request.index = std::max(request.index, reply->index);

    request.step = ScrubRequest::Step::Freeze;
    const Replies frozen = co_await ask(comparison, std::vector(1, leader), request);
    const Result<ScrubReply>& position = frozen.at(leader);
    if (!position || !position->index)
        co_return fail(Errc::Unavailable, "the leader named no log position" +
                                              (position ? "" : ": " + position.error().context));
    request.index = position->index;

    request.step = ScrubRequest::Step::Digest;
    const Replies read = co_await ask(
        comparison, nodes_where(comparison, std::mem_fn(&ComparedCopy::is_read)), request);
    if (!read.contains(leader)) {
        request.step = ScrubRequest::Step::Release;
        co_await ask(comparison, std::vector(1, leader), request);
    }
    CO_TRY(count_failures(comparison, read, failures));
    Digests digests;
    bool omits_values = false;
    for (const auto& [node, reply] : read) {
        if (!reply || !comparison.on(node)->is_read()) continue;
        digests[node] = reply->digest;
        omits_values |= reply->why == ScrubReply::kLost;
        if (reply->why == ScrubReply::kMended) comparison.mended.insert(node);
    }
    // A replica that can still read such a value must not be outvoted.
    if (omits_values && !are_equal(digests))
        co_return fail(Errc::Unavailable, "they differ in the values that they can read");
    comparison.has_lost_values |= omits_values;
    co_return digests;
}

port::Task<Comparer::Replies> Comparer::ask(Comparison& comparison, std::vector<NodeId> nodes,
                                            ScrubRequest request) {
    std::vector<port::Task<Result<ScrubReply>>> questions;
    for (const NodeId node : nodes) {
        const ComparedCopy* copy = comparison.on(node);
        request.replica = copy ? copy->replica : ReplicaId();
        questions.push_back(ask_one(node, request));
    }
    const auto answers = co_await access_.run_all(std::move(questions));
    Replies replies;
    for (size_t i = 0; i < nodes.size(); ++i) {
        replies[nodes[i]] = answers[i];
        if (ComparedCopy* copy = comparison.on(nodes[i]); copy && answers[i])
            take_health(*copy, *answers[i]);
    }
    co_return replies;
}

port::Task<Result<ScrubReply>> Comparer::ask_one(NodeId node, ScrubRequest request) {
    const auto member = member_named(*access_.catalogue(), node);
    if (!member) co_return fail(Errc::Unavailable, "the node was removed");
    const Bytes answer =
        CO_TRY(co_await access_.call(*member, kScrub, encode(request), time_for(request.step)));
    co_return decode_scrub_reply(answer);
}

port::Task<Result<void>> Comparer::keep_differing(GroupId group, ComparedCopy copy) {
    Comparison one{group, {}, {copy}};
    for (size_t i = 0; i < copy.differing.size(); ++i) {
        const ScrubRequest request{.step = ScrubRequest::Step::Keep,
                                   .cluster = access_.identity().founding.cluster,
                                   .group = group,
                                   .replica = copy.replica,
                                   .index = LogIndex(i),
                                   .slice = copy.differing[i]};
        const Replies kept = co_await ask(one, std::vector(1, copy.node), request);
        if (const auto& reply = kept.at(copy.node); !reply)
            co_return fail(Errc::Unavailable, "node " + to_string(copy.node) +
                                                  " could not set the differing records aside: " +
                                                  short_reason(reply.error().context));
    }
    co_return Result<void>{};
}

}  // namespace asterias::node
