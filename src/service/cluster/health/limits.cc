#include "service/cluster/health/limits.h"

#include <algorithm>

#include "base/check.h"
#include "core/trust/trust.h"
#include "core/users/users.h"

namespace asterias::node {
namespace {

using limits::Limit;

constexpr uint64_t kNearPercent = 80;

// Other findings report these limits. The last two are reached only if a node is down or slow.
constexpr std::string_view kReportedElsewhere[] = {"bytes-max", "script-timeout", "command-timeout",
                                                   "rpc-silence-max"};

std::string way_past(const Limit& limit) {
    const std::string name(limit.name);
    if (name == "application-bytes-max")
        return "asterias app list shows which application is full. Delete some of its data, or "
               "raise its quota with asterias app set.";
    if (limit.source == Limit::Source::Setting)
        return "Stay below the limit, or raise the setting " + name +
               " within its range (docs/reference/configuration.md).";
    return "Look up " + name + " in docs/reference/limits.md, and stay below the limit.";
}

}  // namespace

limits::Uses uses_of(const catalogue::Catalogue& known) {
    const Bytes stored_users = known.section(catalogue::Section::Users);
    const users::Table table = users::decode_table(stored_users).value_or(users::Table());
    limits::Uses uses{{"nodes-max", known.nodes.size()},
                      {"node-numbers-max", std::max<uint64_t>(known.next_node.value, 1) - 1},
                      {"groups-max", known.keyspaces.size()},
                      {"join-tokens-max", trust::trust_of(known).tokens.size()},
                      {"users-max", table.users.size() + table.paging.users},
                      {"user-roles-max", table.roles.size()},
                      {"users-bytes-max", stored_users.size()}};
    for (const catalogue::Keyspace& keyspace : known.keyspaces) {
        if (keyspace.owner || keyspace.is_of_facet()) continue;
        ++uses["keyspaces-max"];
        limits::note_use(uses, "partitions-max", keyspace.partitions);
    }
    return uses;
}

std::vector<admin::Finding> findings_of_limits(const limits::Uses& uses,
                                               const limits::Refusals::Counts& refusals,
                                               const limits::SettingValue& setting) {
    std::vector<admin::Finding> found;
    for (const auto& [name, count] : refusals) {
        if (count.recent == 0 || std::ranges::count(kReportedElsewhere, name) > 0) continue;
        found.emplace_back(
            admin::FindingCode::LimitRefused,
            "the limit " + std::string(name) + " has refused " + std::to_string(count.recent) +
                (count.recent == 1 ? " request" : " requests") + " in the last ten minutes",
            way_past(*limits::find(name)));
    }
    for (const auto& [name, used] : uses) {
        const Limit* limit = limits::find(name);
        CHECK(limit, "a use has the name of a limit");
        const uint64_t most = limit->value(setting);
        if (most == 0 || used * 100 < most * kNearPercent) continue;
        found.emplace_back(admin::FindingCode::LimitNearlyReached,
                           "the limit " + std::string(name) + " is used to " +
                               std::to_string(used * 100 / most) +
                               "%: " + limits::text_of(used, limit->unit) + " of " +
                               limits::text_of(most, limit->unit),
                           way_past(*limit));
    }
    return found;
}

}  // namespace asterias::node
