#include "service/cluster/health/cut_off.h"

#include <algorithm>

#include "base/text.h"
#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/calls.h"
#include "service/node/shard/options.h"
#include "service/node/shard/status.h"

namespace asterias::node {
namespace {

using admin::Finding;
using admin::FindingCode;

constexpr Duration kLeadersAnswerTime = seconds(1), kDetectionAwaitedMax = milliseconds(1500);
constexpr size_t kCutKeyspacesNamed = 8;

bool claims_outage(const Finding& finding) {
    return finding.is(FindingCode::MajorityLost) || finding.is(FindingCode::NoLeader) ||
           finding.is(FindingCode::AllReplicasDown);
}

// What one node has reported in error, or without knowing.
struct CutView {
    std::set<NodeId> missed;
    std::set<std::string> served, unknown;  // keyspaces
};

Finding finding_of_cut(NodeId node, const CutView& view) {
    const auto name = [](NodeId one) { return "node " + to_string(one); };
    const auto list = [](const std::set<std::string>& names) {
        return join_first(std::vector(names.begin(), names.end()), kCutKeyspacesNamed);
    };
    Finding finding(FindingCode::NodeCutOff, node, {}, "",
                    "the node cannot connect to " + join_text(view.missed, ", ", name),
                    "Repair the network or the firewall, so that each node can connect to the peer "
                    "port of every other one. Until then, send clients to the other nodes.");
    if (!view.served.empty())
        finding.what += ". It finds no leader for " + list(view.served) +
                        ", but that is only its own view, because other nodes serve them";
    if (view.unknown.empty()) return finding;
    finding.severity = admin::Severity::Critical;
    finding.what += ". Its clients cannot use " + list(view.unknown) +
                    ". It still receives heartbeats, so the other nodes may serve them";
    finding.next += " Run asterias why on one of them, to see the state of the cluster.";
    return finding;
}

// The caller awaits this at once.
port::Task<std::set<NodeId>> find_beating(ClusterAccess& access,
                                          const std::vector<Finding>& findings) {
    std::set<NodeId> nodes;
    for (const Finding& finding : findings)
        if (finding.is(FindingCode::NodeDown)) nodes.insert(finding.node);
    // The detector needs a moment to miss a node that has just ended, so this may look twice.
    const Duration detection = 2 * access.options().election_timeout_min;
    for (int look = 0; look < 2 && !nodes.empty(); ++look) {
        const auto shards = co_await access.status({.group = kSystemGroup});
        Duration wait{};
        std::erase_if(nodes, [&](NodeId node) {
            const Contact contact = contact_with(shards, node);
            if (contact.connected || !access.hears(node)) return true;
            const microseconds lost_for(access.wall().micros - contact.since.micros);
            if (detection - lost_for > kDetectionAwaitedMax) return true;
            wait = std::max<Duration>(wait, detection - lost_for);
            return false;
        });
        if (look == 0) co_await access.pause(wait);
    }
    co_return nodes;
}

}  // namespace

void correct_views(std::vector<Finding>& findings, const SignsOfLife& signs) {
    const auto is_beating = [&signs](NodeId node) { return signs.beating.contains(node); };
    std::map<NodeId, CutView> views;
    std::erase_if(findings, [&](const Finding& finding) {
        if (finding.is(FindingCode::NodeDown)) return is_beating(finding.node);
        if (!claims_outage(finding)) return false;
        const bool is_served = signs.led.contains(finding.group);
        // The other two codes do not say whose view they are, or which nodes have the replicas.
        if (!finding.is(FindingCode::MajorityLost) || !finding.absence) {
            if (!is_served && !signs.beating.empty())
                views[signs.asked].unknown.insert(finding.keyspace);
            return is_served || !signs.beating.empty();
        }
        const std::vector<NodeId>& missed = finding.absence->nodes;
        if (!is_served && std::ranges::none_of(missed, is_beating)) return false;
        CutView& view = views[finding.node];
        view.missed.insert(missed.begin(), missed.end());
        (is_served ? view.served : view.unknown).insert(finding.keyspace);
        return true;
    });
    if (!signs.beating.empty())
        views[signs.asked].missed.insert(signs.beating.begin(), signs.beating.end());
    for (const auto& [node, view] : views)
        findings.push_back(finding_of_cut(node, view));
}

void correct_silent(std::vector<Finding>& silent, const std::vector<Finding>& reported,
                    const SignsOfLife& signs) {
    std::erase_if(silent,
                  [&signs](const Finding& one) { return signs.beating.contains(one.node); });
    if (std::ranges::none_of(reported, claims_outage)) return;
    for (Finding& finding : silent)
        if (finding.is(FindingCode::NodeDown))
            finding.next +=
                " If the node is running, the node that you asked may be the one that is cut off, "
                "so first run asterias why on the other side.";
}

port::Task<SignsOfLife> find_signs_of_life(ClusterAccess& access,
                                           const std::vector<Finding>& findings) {
    SignsOfLife signs{access.self()};
    signs.beating = co_await find_beating(access, findings);
    if (std::ranges::none_of(findings, claims_outage)) co_return signs;
    const auto answers = co_await access.call_reachable(kReport, {}, kLeadersAnswerTime);
    for (const auto& [node, answer] : answers) {
        const NodeReport report = decode_report(answer).value_or(NodeReport());
        for (const LedGroup& led : report.groups) {
            const auto& voters = led.report.voters;
            if (2 * std::ranges::count(voters, true, &placement::Voter::heard) > std::ssize(voters))
                signs.led.insert(led.group);
        }
    }
    // Commands also reach a leader through a third node, or over an older connection.
    const auto may_lead = [&access](const Finding& one) {
        return one.is(FindingCode::NodeLinkDown) ||
               (one.is(FindingCode::NodeDown) && access.hears(one.node));
    };
    if (std::ranges::none_of(findings, may_lead)) co_return signs;
    std::set<GroupId> groups;
    for (const Finding& finding : findings)
        if (claims_outage(finding) && !signs.led.contains(finding.group))
            groups.insert(finding.group);
    ClusterAccess::Questions reads;
    for (const GroupId group : groups)
        reads.emplace_back(group, kv::Command{.op = kv::Op::Exists, .keys = {Bytes()}});
    const auto outcomes = co_await access.ask_all(std::move(reads), kLeadersAnswerTime);
    for (auto group = groups.begin(); const execute::Outcome& outcome : outcomes) {
        if (outcome.evidence.leader) signs.led.insert(*group);
        ++group;
    }
    co_return signs;
}

}  // namespace asterias::node
