#include "edge/management/standing.h"

#include <algorithm>

#include "edge/shared/users/sight.h"
#include "facet/queue/names.h"
#include "facet/rights/check.h"

namespace asterias::edge_management {
namespace {

constexpr auto kListsQueues = static_cast<size_t>(resp::CommandId::QueueList);

}  // namespace

bool Standing::has(Right right) const {
    if (administers) return true;
    if (right == Right::Manage) return manages || monitors || sets_policies;
    return right == Right::Monitor ? monitors : right == Right::SetPolicies && sets_policies;
}

std::vector<std::string> Standing::tags() const {
    if (administers) return {"administrator"};
    std::vector<std::string> all;
    if (monitors) all.emplace_back("monitoring");
    if (sets_policies) all.emplace_back("policymaker");
    if (all.empty() && manages) all.emplace_back("management");
    return all;
}

Standing standing_of(const edge::User& user) {
    if (user.reads_only) return {.monitors = true};
    const users::Rights* rules = user.restrictions();
    if (!rules) return {.administers = true};
    const auto has_tag = [&tags = user.account->user.tags](std::string_view tag) {
        return std::ranges::count(tags, tag) > 0;
    };
    const auto runs = [rules](resp::CommandId id) { return rules->runs(static_cast<size_t>(id)); };
    return {.manages = has_tag("management") || rules->runs(kListsQueues),
            .monitors =
                has_tag("monitoring") || (rules->runs(rights::kView) && edge::sees_all_state(user)),
            .sets_policies = has_tag("policymaker") || runs(resp::CommandId::PolicySet),
            .administers = has_tag("administrator") || runs(resp::CommandId::AclSetUser)};
}

bool may_use_vhost(const edge::User& user, const Standing& standing, std::string_view host) {
    const users::Rights* rules = user.restrictions();
    if (standing.administers || !rules) return true;
    if (user.permissions() && user.permissions()->has_host(host)) return true;
    const Bytes prefix = queue::Name{std::string(host), ""}.full();
    return std::ranges::any_of(rules->grants(), [&prefix](const users::Grant& grant) {
        return grant.runs(kListsQueues) &&
               grant.covers(users::Space::Key, users::kRead, prefix.view());
    });
}

std::string_view refusal_of(Right right) {
    constexpr std::string_view kReasons[] = {"Not management user", "Not monitor user",
                                             "Not policymaker user", "Not administrator user"};
    return kReasons[std::to_underlying(right)];
}

}  // namespace asterias::edge_management
