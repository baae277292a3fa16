#include "service/cluster/health/diagnosis.h"

#include <algorithm>

#include "service/cluster/calls.h"
#include "service/cluster/health/causes.h"
#include "service/cluster/repair/repairs.h"

namespace asterias::node {
namespace {

constexpr Duration kWhyAnswerTime = seconds(1);

std::string refusal_of(const std::vector<ShardStatus>& shards, NodeId node) {
    for (const auto& shard : shards)
        if (const auto no = shard.refused.find(node); no != shard.refused.end()) return no->second;
    return {};
}

std::vector<std::string> explain_placement(const ClusterView& seen, const std::string& keyspace,
                                           const BalanceOptions& options) {
    std::vector<std::string> sentences;
    for (const placement::Group& group : seen.view.groups)
        if (group.name == keyspace) sentences = explain(seen.view, group);
    if (!check_changeable(*seen.catalogue))
        sentences.emplace_back("The balancer waits for asterias upgrade finalize.");
    else if (!options.spreads())
        sentences.push_back("The setting balance is " + options.mode + ", so " +
                            (options.repairs() ? "only necessary" : "no") + " moves are made.");
    return sentences;
}

}  // namespace

port::Task<std::vector<Finding>> Diagnoser::own_findings(std::string keyspace) {
    const auto shards = co_await access_.status();
    const auto space = co_await access_.shard().disk().space(access_.options().directory);
    auto found = findings_of({access_.identity(), shards, *access_.catalogue(),
                              space.value_or(port::Space{}), access_.shard().clock().wall(),
                              access_.engine().cache_use(), clocks_, certificate_});
    found.insert(found.end(), balancer_.findings().begin(), balancer_.findings().end());
    for (const Source& source : sources_)
        for (Finding& finding : source()) {
            finding.node = access_.self();
            found.push_back(std::move(finding));
        }
    std::ranges::move(co_await repairs_.findings(), std::back_inserter(found));
    if (!keyspace.empty())
        std::erase_if(found, [&](const Finding& f) { return f.group && f.keyspace != keyspace; });
    co_return found;
}

port::Task<Result<Bytes>> Diagnoser::answer(Bytes keyspace) {
    co_return Bytes::copy(encode_findings(co_await own_findings(keyspace.str())));
}

port::Task<Result<admin::Diagnosis>> Diagnoser::diagnose(std::string keyspace) {
    if (!keyspace.empty())
        if (auto known = access_.group_named(keyspace); !known)
            co_return std::unexpected(known.error());
    auto others = access_.catalogue()->nodes;
    std::erase_if(others, [this](const auto& member) { return member.node == access_.self(); });
    const auto answers =
        co_await access_.call_all(others, kWhy, Bytes::copy(keyspace), kWhyAnswerTime);
    const auto shards = co_await access_.status();
    admin::Diagnosis out{.node = access_.self().value, .nodes = others.size() + 1};
    std::vector<Finding> silent, reported = co_await own_findings(keyspace);
    out.findings = reported;
    for (size_t i = 0; i < others.size(); ++i) {
        const NodeId node = others[i].node;
        const auto found = answers[i] ? admin::decode_findings(answers[i]->view())
                                      : std::unexpected(answers[i].error());
        if (found) {
            reported.insert(reported.end(), found->begin(), found->end());
            out.findings.insert(out.findings.end(), found->begin(), found->end());
            continue;
        }
        silent.push_back(finding_of_silent(others[i], found.error(), contact_with(shards, node),
                                           refusal_of(shards, node),
                                           access_.shard().clock().wall()));
        out.findings.push_back(silent.back());
    }
    for (Finding& finding : out.findings)
        finding.absence.reset();
    out.causes = merge_by_cause(std::move(silent), reported);
    if (!keyspace.empty())
        out.placement = explain_placement(co_await surveyor_.survey(), keyspace, options_);
    out.groups = groups_of(*access_.catalogue()).size();
    co_return out;
}

}  // namespace asterias::node
