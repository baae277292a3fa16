// core/users/rabbitmq.h: RabbitMQ's tags, permissions and password hashes, as rules of a user:
//   tag=NAME, -tag=NAME, resettags
//   vhost=VHOST,CONFIGURE,WRITE,READ           -vhost=VHOST
//   vhost-topic=VHOST,EXCHANGE,WRITE,READ      -vhost-topic=VHOST,EXCHANGE    -vhost-topic=VHOST
//   resetvhosts
//   #rabbitmq-sha256$BASE64, and likewise with sha512 and md5
// In a field, %XX stands for a byte. A rule replaces the one for the same virtual host and
// exchange. Removing what the user does not have is no error. facet/rights/permissions.h evaluates
// the regular expressions. Threading: pure functions.
#pragma once

#include "core/users/users.h"

namespace asterias::users {

// These return one rule each, with its fields escaped.
std::string tag_rule(std::string_view tag);
std::string describe(const Permission& permission);
std::string describe(const TopicPermission& permission);
std::string permission_removal(std::string_view host);
// Without an exchange, the rule removes all topic permissions of the virtual host.
std::string topic_permission_removal(std::string_view host,
                                     std::optional<std::string_view> exchange = {});
// Takes the members hashing_algorithm and password_hash of RabbitMQ's definitions. An empty
// algorithm stands for SHA-256. Errors: InvalidArgument (the algorithm is unknown).
Result<std::string> rabbitmq_hash_rule(std::string_view algorithm, std::string_view base64);

// Returns the user's tags and permissions as rules.
std::vector<std::string> rabbitmq_rules_of(const User& user);
// Returns nothing if the rule is none of these. Otherwise, returns why the rule is invalid, or an
// empty text if it was applied.
std::optional<std::string_view> apply_rabbitmq_rule(User& user, std::string_view rule);
// Returns true if the user had a permission or a topic permission there.
bool remove_permissions(User& user, std::string_view host);

}  // namespace asterias::users
