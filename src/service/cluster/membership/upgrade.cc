#include "service/cluster/membership/upgrade.h"

#include <algorithm>

#include "service/cluster/calls.h"

namespace asterias::node {
namespace {

constexpr Duration kUpgradeAnswerTime = seconds(2);

Result<kv::Level> read_level(const Bytes& answer) {
    if (answer.empty()) return fail(Errc::Corrupt, "the answer is not a level");
    return static_cast<kv::Level>(answer.view()[0]);
}

}  // namespace

Result<void> expect_upgraded(const admin::FormatVersions& versions) {
    std::string behind;
    for (const auto& each : versions.nodes)
        if (each.knows.value_or(0) < std::to_underlying(kv::kNewestLevel))
            behind += (behind.empty() ? "node " : ", node ") + std::to_string(each.node) +
                      (each.error ? " does not answer (" + *each.error + ")"
                                  : " runs an earlier version");
    if (behind.empty()) return {};
    return fail(Errc::Conflict,
                behind + ". Every node has to run this version first, so nothing was changed");
}

Result<void> expect_same_nodes(const catalogue::Catalogue& now,
                               const std::vector<catalogue::Member>& asked,
                               const std::string& command) {
    for (const catalogue::Member& member : now.nodes)
        if (std::ranges::none_of(asked, [&member](const catalogue::Member& other) {
                return other.node == member.node && other.life == member.life;
            }))
            return fail(Errc::Conflict, "node " + to_string(member.node) +
                                            " has just joined, so nothing was changed. Run " +
                                            command + " again");
    return {};
}

port::Task<Result<admin::FormatVersions>> upgrade(ClusterAccess& access, bool finalize, Log log) {
    if (access.closing()) co_return fail(Errc::Unavailable, "the node is starting or stopping");
    admin::FormatVersions versions;
    const auto members = access.catalogue()->nodes;
    const auto answers = co_await access.call_all(members, kLevel, {}, kUpgradeAnswerTime);
    if (access.closing()) co_return fail(Errc::Closed, "this node is stopping");
    for (size_t i = 0; i < members.size(); ++i) {
        const catalogue::Member& member = members[i];
        const auto level =
            answers[i] ? read_level(*answers[i]) : std::unexpected(answers[i].error());
        if (level)
            versions.nodes.push_back(
                {.node = member.node.value, .knows = std::to_underlying(*level)});
        else
            versions.nodes.push_back({.node = member.node.value, .error = level.error().context});
    }
    kv::Level level = access.catalogue()->level;
    if (finalize && level < kv::kNewestLevel) {
        CO_TRY(expect_upgraded(versions));
        const auto changed = CO_TRY(co_await access.change_catalogue(
            [&members](const catalogue::Catalogue& now) -> Result<catalogue::Catalogue> {
                TRY(expect_same_nodes(now, members, "asterias upgrade finalize"));
                return released(now, kv::kNewestLevel);
            }));
        level = changed.level;
        log.info("the formats of this version are released (level " +
                 std::to_string(std::to_underlying(level)) + ")");
    }
    versions.level = std::to_underlying(level);
    versions.newest = std::to_underlying(kv::kNewestLevel);
    versions.finalized = level == kv::kNewestLevel;
    co_return versions;
}

}  // namespace asterias::node
