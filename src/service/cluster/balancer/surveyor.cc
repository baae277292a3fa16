#include "service/cluster/balancer/surveyor.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/catalogue/regions.h"
#include "service/cluster/balancer/sizes.h"
#include "service/cluster/calls.h"
#include "service/cluster/health/findings.h"
#include "service/cluster/home_shard.h"
#include "service/node/identity/keyspaces.h"
#include "service/replica/cleanup/evictor.h"

namespace asterias::node {
namespace {

constexpr Duration kSurveyorInterval = seconds(1);
constexpr Duration kSurveyorIntervalEach = milliseconds(3);  // per replica, if the sum is longer
constexpr Duration kSurveyorAnswerTime = seconds(1);
constexpr Duration kWeighEvery = seconds(5);  // minimum time between size estimates of a group
constexpr int kWeighingPart = 200;            // size estimates take 1/200 of the time
constexpr Duration kRestMax = seconds(30);
constexpr double kLoadSeconds = 30;  // the window over which the load is averaged
constexpr Duration kGiveUpAfter = seconds(30);
// A node reports a manual leadership transfer for this long. The time exceeds the balancer's pause,
// which also grows with the number of groups.
constexpr Duration kTransferTold = seconds(10), kTransferToldEach = milliseconds(5);

}  // namespace

Bytes encode(const NodeReport& r) {
    wire::Writer out;
    members::write_member(out.u64(r.cluster.value), r);
    if (r.bulk_room > 0 || !r.round_trips.empty()) out.varint(r.bulk_room);
    if (!r.round_trips.empty()) members::write_member(out, r.round_trips);
    return out.take();
}

Result<NodeReport> decode_report(const Bytes& bytes) {
    wire::Reader in(bytes);
    NodeReport r{ClusterId(in.u64())};
    members::read_member(in, r);
    const bool has_bulk_room = in.ok() && !in.at_end();
    if (has_bulk_room) r.bulk_room = in.varint();
    const bool has_round_trips = in.ok() && !in.at_end();
    if (has_round_trips) members::read_member(in, r.round_trips);
    for (LedGroup& led : r.groups)
        led.report.leader = r.node;
    if (!in.ok() || !in.at_end() ||
        (has_round_trips ? r.round_trips.empty() : has_bulk_room && r.bulk_room == 0))
        return fail(Errc::Corrupt, "the report of a node is invalid");
    return r;
}

std::vector<NodeId> ClusterView::nodes_up() const {
    std::vector<NodeId> up;
    for (const placement::Node& node : view.nodes)
        if (node.up()) up.push_back(node.id);
    return up;
}

uint64_t copy_rate_of(const BalanceOptions& options, const catalogue::Catalogue& known,
                      GroupId group) {
    const catalogue::Keyspace* keyspace = known.of(group);
    return replica::copy_rate_of(options.rate, keyspace && kv::is_bulk(keyspace->facet()));
}

port::Task<> Surveyor::run() {
    for (Instant before = access_.now(); !access_.closing();) {
        co_await access_.pause(
            std::max(kSurveyorInterval, kSurveyorIntervalEach * std::ssize(measured_)));
        if (access_.closing()) break;
        auto shards = co_await access_.status();
        const Instant now = access_.now();
        count_commands(shards, now - std::exchange(before, now));
        // Every node tracks how long peers are down, so that the times survive a leader change.
        // A connection alone proves nothing, because it can stay open after its machine has died.
        for (const auto& [node, contact] : shards[0].contacts) {
            if (!contact.connected)
                access_.miss(node);
            else if (access_.hears(node))
                access_.note_alive(node);
        }
        co_await weigh(std::move(shards));
    }
}

void Surveyor::count_commands(const std::vector<ShardStatus>& shards, Duration passed) {
    const double time = std::chrono::duration<double>(std::max(passed, kSurveyorInterval)).count();
    std::map<GroupId, Measured> measured;
    for (const ShardStatus& shard : shards)
        for (const replica::Status& g : shard.groups) {
            const auto it = measured_.find(g.group);
            Measured m = it == measured_.end() ? Measured{} : it->second;
            if (it != measured_.end() && g.commands >= m.commands) {
                const double rate = static_cast<double>(g.commands - m.commands) / time;
                // A new leader starts its average at the current rate. Otherwise the load would
                // seem to vanish whenever leadership moves.
                m.load += (rate - m.load) * (m.load == 0 ? 1 : std::min(1.0, time / kLoadSeconds));
            }
            m.leads = g.raft.role == raft::Role::Leader;
            if (!m.leads) m.load = 0;
            m.hottest_percent = g.hottest_percent;
            m.commands = g.commands;
            measured[g.group] = m;
        }
    measured_ = std::move(measured);
}

// Estimates replica sizes, stalest first. Followers do too, so a new leader knows its size.
port::Task<> Surveyor::weigh(std::vector<ShardStatus> shards) {
    // A new or fast-growing replica is estimated at once, because its old size would be far off.
    const auto is_urgent = [this](const replica::Status& g) {
        return g.in_engine.value > 2 * measured_[g.group].weighed_at.value;
    };
    std::multimap<Instant, const replica::Status*> due;
    for (const ShardStatus& shard : shards)
        for (const replica::Status& g : shard.groups)
            if (const Measured& m = measured_[g.group];
                !g.stopped && g.in_engine != m.weighed_at &&
                (m.next_weighing <= access_.now() || is_urgent(g)))
                due.emplace(m.next_weighing, &g);
    for (const auto& [since, g] : due) {
        const Instant began = access_.now();
        if (access_.closing()) break;
        if (began + kSurveyorInterval < next_weighing_ && !is_urgent(*g)) continue;
        const CataloguePtr known = access_.catalogue();
        const catalogue::Keyspace* own = known->find(catalogue::keyspace_of(g->group));
        const kv::Facet facet = own ? kv::facet_of(own->name) : kv::Facet::None;
        const auto estimate = [facet, group = g->group](port::EngineSnapshot& view) {
            return size_of_replica(view, group, catalogue::keyspace_of(group), facet);
        };
        const auto found =
            co_await read_view<replica::Estimate>(access_.first(), g->group, nullptr, estimate);
        const Duration rest = (access_.now() - began) * kWeighingPart;
        next_weighing_ =
            std::min<Instant>(std::max(next_weighing_, began) + rest, began + kRestMax);
        Measured& m = measured_[g->group];
        m.next_weighing = began + kWeighEvery;
        m.weighed_at = g->in_engine;
        if (!found) continue;
        const auto& [bytes, heaviest, is_tag, heaviest_bytes] = *found;
        m.bytes = g->bytes.value_or(bytes);
        m.heaviest = {
            heaviest.substr(0, replica::HotKey::kNameBytesMax), is_tag,
            std::min<uint64_t>(100 * heaviest_bytes / std::max<uint64_t>(m.bytes, 1), 100)};
    }
}

LedGroup Surveyor::led_group(const replica::Status& g) {
    const raft::Membership& m = g.raft.membership;
    placement::Report report{.leader = access_.self()};
    for (const raft::Member& voter : m.voters) {
        const auto peer = std::ranges::find(g.raft.peers, voter, &raft::Status::Peer::member);
        const bool heard = peer == g.raft.peers.end() || peer->recently_heard;
        report.voters.push_back({voter.node, heard, voter.witness});
    }
    std::ranges::sort(report.voters, {}, &placement::Voter::node);
    report.changing = !g.raft.membership_committed || m.joint() || m.promote;
    if (const raft::Member* learner = m.find(m.promote)) report.learner = learner->node;
    if (const raft::Member* retiring = m.find(m.retire)) report.retiring = retiring->node;
    for (const auto& snapshot : g.snapshots)
        if (!snapshot.incoming && (!report.learner || snapshot.peer == report.learner))
            report.sent += snapshot.bytes;
    if (const auto it = measured_.find(g.group); it != measured_.end()) {
        report.bytes = it->second.bytes;
        report.load = static_cast<uint64_t>(it->second.load);
    }
    return {g.group, g.raft.term, g.raft.membership_index, std::move(report)};
}

port::Task<NodeReport> Surveyor::report() {
    const Identity& identity = access_.identity();
    NodeReport report{identity.founding.cluster, identity.node, access_.catalogue()->generation};
    if (const auto space = co_await access_.shard().disk().space(access_.options().directory))
        report.room =
            space->available - std::min(space->available, port::default_reserve(space->total));
    for (const port::ValueDisk& disk : access_.events().pack_disks())
        report.bulk_room += disk.room;
    for (const auto& [region, time] : access_.round_trips())
        report.round_trips.push_back({region, static_cast<uint64_t>(time / microseconds(1))});
    report.may_lead = !clocks_.wrong();
    const Duration told =
        kTransferTold + kTransferToldEach * std::ssize(access_.catalogue()->keyspaces);
    report.transferred = transferred_ && access_.now() - *transferred_ < told;
    const auto shards = co_await access_.status();
    for (const ShardStatus& shard : shards) {
        if (shard.journal.no_space) report.room = 0;
        if (shard.journal.last_sync >= kSlowSync) report.may_lead = false;
        for (const replica::Status& g : shard.groups) {
            if (!g.damage.empty()) report.room = 0;
            if (g.raft.role == raft::Role::Leader) report.groups.push_back(led_group(g));
        }
    }
    if (report.room == 0) report.may_lead = false;
    co_return report;
}

placement::Node Surveyor::node_of(const catalogue::Member& member, const NodeReport* report,
                                  ClusterView& into) {
    using placement::Presence;
    if (report) {
        return {member.node,  member.zone,      member.active(),
                Presence::Up, report->may_lead, report->room};
    }
    const Duration away = into.away[member.node] = access_.miss(member.node);
    const bool lost = options_.replace_after > Duration() && away >= options_.replace_after;
    const Presence presence = lost                   ? Presence::Lost
                              : away >= kGiveUpAfter ? Presence::Away
                                                     : Presence::Silent;
    return {member.node, member.zone, member.active(), presence, false, 0};
}

port::Task<ClusterView> Surveyor::survey() {
    ClusterView out;
    out.catalogue = access_.catalogue();
    const auto answers = co_await access_.call_reachable(kReport, {}, kSurveyorAnswerTime);
    std::map<NodeId, NodeReport> reports;
    std::map<GroupId, LedGroup> led;
    for (const auto& [node, answer] : answers) {
        auto report = decode_report(answer);
        if (!report || report->node != node ||
            report->cluster != access_.identity().founding.cluster)
            continue;
        out.transferred |= report->transferred;
        out.agreed &= report->groups.empty() || report->generation == out.catalogue->generation;
        for (LedGroup& g : report->groups)
            if (LedGroup& newest = led[g.group]; g.term > newest.term) newest = std::move(g);
        reports[node] = std::move(*report);
    }
    for (const catalogue::Member& member : out.catalogue->nodes) {
        const auto it = reports.find(member.node);
        placement::Node& node = out.view.nodes.emplace_back(
            node_of(member, it == reports.end() ? nullptr : &it->second, out));
        node.shards = member.shards;
        node.region = member.region;
        node.tags = member.tags;
        if (it == reports.end()) continue;
        node.bulk_room = it->second.bulk_room;
        for (const auto& [region, micros] : it->second.round_trips) {
            if (member.region.empty()) break;
            uint64_t& shortest =
                out.view.round_trips_us.try_emplace(std::minmax(region, member.region), micros)
                    .first->second;
            shortest = std::min(shortest, micros);
        }
    }
    for (const catalogue::Keyspace& k : out.catalogue->keyspaces)
        for (const catalogue::RingCopy& copy : k.ring.copies)
            if (const auto found = led.find(copy.group()); found != led.end())
                out.ring_bytes[copy.group()] = found->second.report.bytes;
    for (const GroupId group : groups_of(*out.catalogue)) {
        const catalogue::Keyspace* keyspace = out.catalogue->of(group);
        const bool serves = !keyspace || keyspace->state == catalogue::State::Serving;
        out.memberships[group] = led[group].membership;
        out.view.groups.push_back({led[group].report, group, keyspace ? keyspace->name : "system",
                                   wanted_copies(*out.catalogue, group),
                                   is_pinned(*out.catalogue, group), !serves});
        out.view.groups.back().is_bulk = keyspace && kv::is_bulk(keyspace->facet());
        out.view.groups.back().goal = goal_of(*out.catalogue, out.view.groups.back().name);
        if (MUTANT(node_survival_not_surveyed)) out.view.groups.back().goal.survives = {};
        // An idle group is no load, so the groups of topics, files and queues each form a pool.
        if (const kv::Facet facet = keyspace ? keyspace->facet() : kv::Facet::None;
            kv::is_numbered(facet))
            out.view.groups.back().pool = std::to_underlying(kv::kind_of(facet));
    }
    surveyed_bytes_ = 0;
    for (const placement::Group& group : out.view.groups)
        surveyed_bytes_ += group.bytes;
    co_return out;
}

uint64_t Surveyor::cluster_bytes() const {
    uint64_t own = 0;
    for (const auto& [group, copy] : measured_)
        own += copy.bytes;
    return std::max(own, surveyed_bytes_);
}

}  // namespace asterias::node
