#include "app/mqtt/rights.h"

#include <algorithm>

#include "proto/mqtt/topic.h"
#include "proto/resp/command_table.h"

namespace asterias::app {
namespace {

bool runs_on_filter(const edge::User& user, resp::CommandId command, std::string_view filter) {
    const users::Rights* rights = user.restrictions();
    const std::string_view prefix = mqtt::prefix_of(filter);
    return !rights || std::ranges::any_of(rights->grants(), [&](const users::Grant& grant) {
        return grant.runs(std::to_underlying(command)) &&
               (prefix == filter ? grant.allows(users::Space::Channel, users::kAny, filter)
                                 : grant.covers(users::Space::Channel, users::kAny, prefix));
    });
}

}  // namespace

bool may_receive_all(const edge::User& user, std::string_view filter) {
    return runs_on_filter(user, resp::CommandId::Subscribe, filter);
}

bool may_use_all_topics(const edge::User& user) {
    return may_receive_all(user, "#") && runs_on_filter(user, resp::CommandId::Publish, "#");
}

}  // namespace asterias::app
