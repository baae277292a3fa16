#include "service/cluster/health/probes.h"

#include <algorithm>

#include "base/text.h"
#include "service/cluster/calls.h"
#include "service/cluster/health/assessor.h"
#include "service/node/shard/node_shard.h"
#include "wire/errors/kinds.h"

namespace asterias::node {
namespace {

// It exceeds the usual time between two probes.
constexpr Duration kEarlierLookCounts = seconds(15);
constexpr Duration kWaitOutsideMost = seconds(600);

// Returns the leader of each group, or else the replica that knows the highest commit.
std::map<GroupId, const recovery::Copy*> furthest_in(
    const std::vector<recovery::Holdings>& reports) {
    std::map<GroupId, const recovery::Copy*> furthest;
    const auto rank = [](const recovery::Copy& copy) {
        return std::tuple(copy.leads, copy.commit);
    };
    for (const recovery::Holdings& report : reports)
        for (const recovery::Copy& copy : report.copies)
            if (auto& best = furthest[copy.group]; !best || rank(copy) > rank(*best)) best = &copy;
    return furthest;
}

std::string lack_of(const replica::Status* own, const recovery::Copy& furthest, LogIndex wanted) {
    if (!own || !furthest.membership.votes(own->self))
        return furthest.leads ? "is not built yet" : "";
    if (own->stopped) return furthest.leads ? "is stopped: " + own->stopped_why : "";
    const LogIndex reached =
        furthest.leads || own->raft.leader ? own->raft.applied : own->raft.last;
    if (reached >= wanted) return "";
    return "is at entry " + to_string(reached) + " of " + to_string(furthest.commit);
}

// Together these timeouts fit into the one second that Kubernetes allows for a probe.
constexpr Duration kTurnTime = milliseconds(400);
constexpr Duration kLeaderTime = milliseconds(500);
// Only a node that has not caught up yet waits for these.
constexpr Duration kReportsTime = seconds(2), kApplyTime = milliseconds(100);
constexpr size_t kReplicasNamed = 8;
// No connection uses this stream, so a probe's request never queues behind a write.
constexpr execute::StreamId kChecksStream{~uint64_t{0}};

// Records which event loops have responded to a probe. A loop that hangs may respond later.
struct Turns {
    Turns(port::Shard& asker, size_t shards) : turned(shards), left(shards), changed(asker) {}
    std::vector<bool> turned;
    size_t left;
    bool late = false;
    port::Signal changed;
};

port::Task<Question> ask_leader(ClusterAccess& access, GroupId group) {
    kv::Command question{.op = kv::Op::Exists, .keys = {Bytes()}};
    const auto outcome =
        co_await access.ask(group, std::move(question), kLeaderTime, kChecksStream);
    Question asked{group};
    if (outcome && outcome->reply.text.view() == execute::kCopyMissing)
        asked.answered = Answered::Short;
    else if (outcome && outcome->evidence.leader)
        asked.answered = Answered::Leader;  // a majority has confirmed the leader
    else if (outcome && errors::is(outcome->reply, errors::TryAgain))
        asked.answered = Answered::NoRoom;
    co_return asked;
}

// Sloppy quorums need one reachable replica. Strict quorums must be possible for every key.
bool serves_ring(ap::Links& links, const ap::View& view) {
    const ap::Placement& placement = *view.placement;
    const auto reached = [&links](const ap::Copies& copies) {
        return static_cast<size_t>(std::ranges::count_if(
            copies, [&links](const ap::RingCopy* copy) { return links.can_reach(copy); }));
    };
    const size_t all = reached(placement.present());
    const dial::Choice& usual = view.terms.usual;
    if (all == 0 || all == placement.present().size() || !usual.is_strict.value_or(false))
        return all > 0;
    const size_t majority = placement.owners(0).size() / 2 + 1;
    const size_t needed =
        std::max<size_t>(usual.reads.value_or(majority), usual.writes.value_or(majority));
    for (size_t segment = 0; segment < ap::kSegments; ++segment)
        if (reached(placement.owners(segment)) < needed) return false;
    return true;
}

Check running_check(const ClusterAccess& access) {
    if (access.closing()) return {"running", "this node is being stopped"};
    const catalogue::Member* own = access.catalogue()->find(access.self());
    const bool serves = own && (own->active() || own->state == catalogue::NodeState::Gateway);
    return {"running", serves ? "" : "this node is drained, or being drained"};
}

// Connections decide first, because a leader under load may answer late. But lost nodes stay in the
// catalogue after their replicas were replaced, so a minority of the nodes may be enough.
port::Task<Check> majority_check(ClusterAccess& access, size_t reached) {
    Check check{"majority", ""};
    const size_t nodes = access.catalogue()->nodes.size();
    if (2 * reached > nodes) co_return check;
    const Question asked = co_await ask_leader(access, kSystemGroup);
    if (asked.answered != Answered::Leader)
        check.trouble = "this node reaches " + std::to_string(reached) + " of " +
                        std::to_string(nodes) + " nodes, counting itself";
    co_return check;
}

// Released versions answer this call too, so the probe also guards an upgrade.
port::Task<std::string> find_lag(ClusterAccess& access, CatchUp& catch_up,
                                 std::vector<catalogue::Member> reached) {
    const auto answers = co_await access.call_all(reached, kHoldings, {}, kReportsTime);
    std::vector<recovery::Holdings> reports;
    for (const Result<Bytes>& answer : answers) {
        if (!answer) continue;
        auto report = recovery::decode_holdings(*answer);
        if (report && report->cluster == access.identity().founding.cluster)
            reports.push_back(std::move(*report));
    }
    // A node that has just started may have connected only since it has made the list. Its own
    // report alone would show no lag.
    const std::vector<catalogue::Member> reached_now = co_await access.reachable();
    if (2 * reports.size() <= std::max(reached.size(), reached_now.size()))
        co_return "too few nodes have reported their replicas";
    co_await access.pause(kApplyTime);
    const auto shards = co_await access.status();
    const auto behind = catch_up.look(
        {access.identity(), shards, *access.catalogue(), port::Space{}, access.wall()}, reports,
        access.now());
    co_return join_first(behind, kReplicasNamed);
}

}  // namespace

std::vector<std::string> CatchUp::look(const Scene& scene,
                                       const std::vector<recovery::Holdings>& reports,
                                       Instant now) {
    auto earlier = std::exchange(commits_, {});
    if (now - std::exchange(looked_at_, now) > kEarlierLookCounts) earlier.clear();
    std::vector<std::string> behind;
    is_complete_ = true;
    for (const auto& [group, furthest] : furthest_in(reports)) {
        if (caught_up_.contains(group) || scene.catalogue.has_removed(group) ||
            std::ranges::count(furthest->membership.voters, scene.identity.node,
                               &raft::Member::node) == 0)
            continue;
        if (furthest->leads) commits_[group] = furthest->commit;
        const LogIndex wanted = earlier.try_emplace(group, furthest->commit).first->second;
        const std::string lack = lack_of(status_of(scene.shards, group), *furthest, wanted);
        if (!lack.empty())
            behind.push_back("the replica of " + keyspace_name(scene.catalogue, group) + " " +
                             lack);
        if (lack.empty() && furthest->leads)
            caught_up_.insert(group);
        else
            is_complete_ = false;
    }
    return behind;
}

std::string CatchUp::look_outside(std::string lack, Instant now) {
    if (!first_look_outside_) first_look_outside_ = now;
    is_complete_outside_ |= lack.empty() || now - *first_look_outside_ >= kWaitOutsideMost;
    if (is_complete_outside_) lack.clear();
    return lack;
}

port::Task<std::vector<Check>> check_live(ClusterAccess& access) {
    const auto turns = std::make_shared<Turns>(access.shard(), access.shards().size());
    for (size_t i = 0; i < access.shards().size(); ++i)
        access.shard().submit(ShardId(i), [other = &access.shards()[i]->shard(), i, turns] {
            other->submit(ShardId(0), [i, turns] {
                turns->turned[i] = true;
                --turns->left;
                turns->changed.notify();
            });
        });
    const auto timer = access.shard().timers().after(kTurnTime, [turns] {
        turns->late = true;
        turns->changed.notify();
    });
    while (turns->left > 0 && !turns->late)
        co_await turns->changed.wait();
    if (!turns->late) access.shard().timers().cancel(timer);
    std::vector<size_t> silent;
    for (size_t i = 0; i < access.shards().size(); ++i)
        if (!turns->turned[i]) silent.push_back(i);
    co_return std::vector<Check>{loops_check(silent, kTurnTime)};
}

port::Task<std::vector<Check>> check_ready(ClusterAccess& access) {
    std::vector<Check> checks = co_await check_live(access);
    // An event loop that hangs would not answer the other checks either.
    if (!checks[0].trouble.empty()) co_return checks;
    std::vector<port::Task<Question>> questions;
    std::vector<Question> rings;
    ap::Coordinator& coordinator = access.first().rings();
    for (const auto& k : routes_of(*access.catalogue()).holders()) {
        if (!k.group) continue;  // requests for these keys wait briefly
        const ap::ViewPtr view = coordinator.view_of(k.id);
        if (!view)
            questions.push_back(ask_leader(access, k.group));
        else if (!serves_ring(coordinator.links(), *view))
            rings.push_back({k.group, Answered::NoCopy});
    }
    std::vector<Question> groups = co_await access.run_all(std::move(questions));
    groups.insert(groups.end(), rings.begin(), rings.end());
    const auto shards = co_await access.status();
    checks.push_back(running_check(access));
    if (access.closing()) co_return checks;  // a stopping node does not query leaders
    checks.push_back(disk_check(shards));
    checks.push_back(copies_check(shards, *access.catalogue()));
    checks.push_back(keyspaces_check(
        {access.identity(), shards, *access.catalogue(), port::Space{}, access.wall()}, groups,
        kLeaderTime));
    co_return checks;
}

port::Task<std::vector<Check>> check_node(ClusterAccess& access, Assessor& assessor,
                                          CatchUp& catch_up) {
    std::vector<Check> checks = co_await check_live(access);
    if (!checks[0].trouble.empty()) co_return checks;
    checks.push_back(running_check(access));
    if (access.closing()) co_return checks;
    const std::vector<catalogue::Member> reached = co_await access.reachable();
    const Check majority = co_await majority_check(access, reached.size());
    Check caught_up{"caught-up", ""};
    if (!majority.trouble.empty())
        catch_up = {};
    else if (!catch_up.is_complete())
        caught_up.trouble = co_await find_lag(access, catch_up, reached);
    if (majority.trouble.empty() && caught_up.trouble.empty() && !catch_up.is_complete_outside()) {
        const Assessor::Question question{.patience = {}};
        const survival::Picture picture = co_await assessor.assess(question);
        caught_up.trouble = catch_up.look_outside(lack_on(picture, access.self()), access.now());
    }
    checks.insert(checks.end(), {majority, caught_up});
    co_return checks;
}

}  // namespace asterias::node
