#include "core/users/rabbitmq.h"

#include <algorithm>
#include <ranges>
#include <tuple>

#include "base/ascii.h"
#include "base/text.h"
#include "core/users/rules.h"

namespace asterias::users {
namespace {

std::string rule_with(std::string_view start, const std::vector<std::string_view>& fields) {
    return std::string(start) +
           join_text(fields, ",", [](std::string_view field) { return escaped(field, ","); });
}

std::vector<std::string> fields_in(std::string_view text) {
    std::vector<std::string> fields;
    for (const auto field : std::views::split(text, ','))
        fields.push_back(unescaped(std::string_view(field)));
    return fields;
}

// Keeps the items sorted by their keys.
template <typename Item>
void put_sorted(std::vector<Item>& items, Item item, const auto& key_of) {
    const auto place = std::ranges::lower_bound(items, key_of(item), {}, key_of);
    if (place != items.end() && key_of(*place) == key_of(item))
        *place = std::move(item);
    else
        items.insert(place, std::move(item));
}

std::string_view add_permission(User& user, const std::vector<std::string>& fields) {
    if (fields.size() != 4 || fields[0].empty())
        return "The rule has the form vhost=VHOST,CONFIGURE,WRITE,READ. Write a comma within a "
               "field as %2c";
    put_sorted(user.permissions, {fields[0], fields[1], fields[2], fields[3]},
               [](const Permission& one) { return std::tie(one.host); });
    return {};
}

std::string_view add_topic_permission(User& user, const std::vector<std::string>& fields) {
    if (fields.size() != 4 || fields[0].empty())
        return "The rule has the form vhost-topic=VHOST,EXCHANGE,WRITE,READ. Write a comma within "
               "a field as %2c";
    put_sorted(user.topic_permissions, {fields[0], fields[1], fields[2], fields[3]},
               [](const TopicPermission& one) { return std::tie(one.host, one.exchange); });
    return {};
}

std::string_view remove_topic_permissions(User& user, const std::vector<std::string>& fields) {
    if (fields.empty() || fields.size() > 2)
        return "The rule has the form -vhost-topic=VHOST or -vhost-topic=VHOST,EXCHANGE";
    std::erase_if(user.topic_permissions, [&fields](const TopicPermission& one) {
        return one.host == fields[0] && (fields.size() == 1 || one.exchange == fields[1]);
    });
    return {};
}

}  // namespace

std::string tag_rule(std::string_view tag) { return rule_with("tag=", {tag}); }

std::string describe(const Permission& permission) {
    const auto& [host, configure, write, read] = permission;
    return rule_with("vhost=", {host, configure, write, read});
}

std::string describe(const TopicPermission& permission) {
    const auto& [host, exchange, write, read] = permission;
    return rule_with("vhost-topic=", {host, exchange, write, read});
}

std::string permission_removal(std::string_view host) { return rule_with("-vhost=", {host}); }

std::string topic_permission_removal(std::string_view host,
                                     std::optional<std::string_view> exchange) {
    std::vector<std::string_view> fields{host};
    if (exchange) fields.push_back(*exchange);
    return rule_with("-vhost-topic=", fields);
}

Result<std::string> rabbitmq_hash_rule(std::string_view algorithm, std::string_view base64) {
    take_prefix(algorithm, "rabbit_password_hashing_");
    const std::string name = algorithm.empty() ? "sha256" : lower_case(algorithm);
    if (name != "sha256" && name != "sha512" && name != "md5")
        return fail(Errc::InvalidArgument,
                    "the hashing algorithm of a password must be sha256, sha512 or md5");
    return "#rabbitmq-" + name + "$" + escaped(base64, ",");
}

std::vector<std::string> rabbitmq_rules_of(const User& user) {
    std::vector<std::string> rules;
    rules.reserve(user.tags.size() + user.permissions.size() + user.topic_permissions.size());
    for (const std::string& tag : user.tags)
        rules.push_back(tag_rule(tag));
    for (const Permission& permission : user.permissions)
        rules.push_back(describe(permission));
    for (const TopicPermission& permission : user.topic_permissions)
        rules.push_back(describe(permission));
    return rules;
}

std::optional<std::string_view> apply_rabbitmq_rule(User& user, std::string_view rule) {
    if (take_prefix(rule, "vhost=")) return add_permission(user, fields_in(rule));
    if (take_prefix(rule, "vhost-topic=")) return add_topic_permission(user, fields_in(rule));
    if (take_prefix(rule, "-vhost-topic=")) return remove_topic_permissions(user, fields_in(rule));
    if (take_prefix(rule, "-vhost=")) {
        std::erase_if(user.permissions,
                      [host = unescaped(rule)](const Permission& one) { return one.host == host; });
    } else if (take_prefix(rule, "tag=")) {
        if (rule.empty()) return "A tag is not empty";
        if (!std::ranges::count(user.tags, unescaped(rule))) user.tags.push_back(unescaped(rule));
    } else if (take_prefix(rule, "-tag=")) {
        std::erase(user.tags, unescaped(rule));
    } else if (rule == "resettags") {
        user.tags.clear();
    } else if (rule == "resetvhosts") {
        user.permissions.clear();
        user.topic_permissions.clear();
    } else {
        return std::nullopt;
    }
    return "";
}

bool remove_permissions(User& user, std::string_view host) {
    const auto is_there = [host](const auto& one) { return one.host == host; };
    const size_t topics = std::erase_if(user.topic_permissions, is_there);
    return std::erase_if(user.permissions, is_there) + topics > 0;
}

}  // namespace asterias::users
