// The node's answer to `asterias why`: its own findings and those of every node that answers.
#include "service/node/calls.h"
#include "service/node/findings.h"
#include "service/node/json.h"
#include "service/node/keyspaces.h"
#include "service/node/node.h"

namespace asterias::node {
namespace {
constexpr Duration kWhyAnswerTime = seconds(1);

void add_all(std::string& list, const std::string& more) {
    if (!more.empty()) list += (list.empty() ? "" : ",") + more;
}

std::string refusal_of(const std::vector<ShardStatus>& shards, NodeId node) {
    for (const auto& shard : shards)
        if (const auto no = shard.refused.find(node); no != shard.refused.end()) return no->second;
    return {};
}

std::string placement_json(const ClusterView& seen, const std::string& keyspace,
                           const BalanceOptions& options) {
    std::vector<std::string> sentences;
    for (const placement::Group& group : seen.view.groups)
        if (group.name == keyspace)
            for (const std::string& sentence : explain(seen.view, group))
                sentences.push_back(quoted(sentence));
    if (!check_changeable(*seen.catalogue))
        sentences.push_back(quoted("The balancer waits for asterias upgrade finalize."));
    else if (!options.spreads())
        sentences.push_back(quoted("The setting balance is " + options.mode + ", so " +
                                   (options.repairs() ? "only necessary" : "no") +
                                   " moves are made."));
    return ",\"placement\":" + array(sentences);
}
}  // namespace

port::Task<std::string> Node::findings_json(std::string keyspace) {
    const auto shards = co_await status();
    const auto space = co_await shards_[0]->disk().space(options_.directory);
    std::string out;
    auto found =
        findings_of({identity_, shards, keyspaces(), space.value_or(port::Space{}),
                     shards_[0]->clock().wall(), engine_->cache_use(), clocks_, certificate_});
    found.insert(found.end(), balancer_->findings().begin(), balancer_->findings().end());
    for (const auto& f : found)
        if (keyspace.empty() || !f.group || f.keyspace == keyspace) add_all(out, to_json(f));
    co_return out;
}

Result<GroupId> Node::group_named(const std::string& keyspace) const {
    std::string names;
    const auto& catalogue = keyspaces();
    for (GroupId group : groups_of(catalogue)) {
        const std::string name = keyspace_name(catalogue, group);
        if (name == keyspace) return group;
        names += (names.empty() ? "" : ", ") + name;
    }
    return fail(Errc::NotFound,
                "there is no keyspace '" + keyspace + "'. The keyspaces are " + names);
}

port::Task<Result<std::string>> Node::why_json(std::string keyspace) {
    if (!keyspace.empty())
        if (auto known = group_named(keyspace); !known) co_return std::unexpected(known.error());
    auto others = keyspaces().nodes;
    std::erase_if(others, [this](const auto& member) { return member.node == identity_.node; });
    const auto answers =
        co_await access_.call_all(others, kWhy, Bytes::copy(keyspace), kWhyAnswerTime);
    const auto shards = co_await status();
    std::string all = co_await findings_json(keyspace);
    for (size_t i = 0; i < others.size(); ++i) {
        const NodeId node = others[i].node;
        add_all(all, answers[i] ? answers[i]->str()
                                : to_json(finding_of_silent(
                                      others[i], answers[i].error(), contact_with(shards, node),
                                      refusal_of(shards, node), shards_[0]->clock().wall())));
    }
    std::string placement;
    if (!keyspace.empty())
        placement = placement_json(co_await surveyor_->survey(), keyspace, balance_);
    co_return "{\"node\":" + number(identity_.node.value) +
        ",\"nodes\":" + number(others.size() + 1) +
        ",\"groups\":" + number(groups_of(keyspaces()).size()) + ",\"findings\":[" + all + "]" +
        placement + "}";
}

}  // namespace asterias::node
