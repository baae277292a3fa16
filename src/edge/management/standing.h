// edge/management/standing.h: which routes of the management API a user may call. RabbitMQ's tags
// decide that, and so do the user's own rules: each gives the tag that shows no more than they do.
// Threading: pure functions.
#pragma once

#include "edge/shared/users/account.h"

namespace asterias::edge_management {

// These stand for the tags management, monitoring, policymaker and administrator.
enum class Right : uint8_t { Manage, Monitor, SetPolicies, Administer };

struct Standing {
    bool manages = false, monitors = false, sets_policies = false, administers = false;

    bool has(Right right) const;
    // The fewest tags that give this standing.
    std::vector<std::string> tags() const;
};

Standing standing_of(const edge::User& user);
// Whether the user may see the queues, exchanges, bindings and policies of the virtual host.
bool may_use_vhost(const edge::User& user, const Standing& standing, std::string_view host);
// RabbitMQ's reason for a user that lacks the right.
std::string_view refusal_of(Right right);

}  // namespace asterias::edge_management
