#include "core/users/mqtt.h"

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "core/users/rules.h"

namespace asterias::users {
namespace {

// Indexed by Access.
constexpr std::array<std::string_view, 4> kMqttWords = {
    "mqtt-deny=", "mqtt-read=", "mqtt-write=", "mqtt="};

// Removes the first level from `rest`, which has no value behind the last level.
std::string_view take_level(std::optional<std::string_view>& rest) {
    const std::string_view text = rest.value_or("");
    const size_t slash = text.find('/');
    rest = slash == text.npos ? std::nullopt : std::optional(text.substr(slash + 1));
    return text.substr(0, slash);
}

bool is_unsafe_name(std::string_view name) { return name.find_first_of("+#/") != name.npos; }

bool matches_level(std::string_view pattern, std::string_view level, const MqttClient& client) {
    if (level == "+") return false;
    for (size_t percent = 0; (percent = pattern.find('%')) != pattern.npos;) {
        if (!take_prefix(level, pattern.substr(0, percent))) return false;
        pattern.remove_prefix(percent);
        if (pattern.starts_with("%u") || pattern.starts_with("%c")) {
            const std::string_view name = pattern[1] == 'u' ? client.user : client.id;
            if (name.empty() || is_unsafe_name(name) || !take_prefix(level, name)) return false;
            pattern.remove_prefix(2);
            continue;
        }
        const std::string byte = unescaped(pattern.substr(0, 3));
        const bool is_escape = byte.size() == 1 && pattern.size() > 2 && pattern[1] <= '2';
        if (!take_prefix(level, is_escape ? std::string_view(byte) : "%")) return false;
        pattern.remove_prefix(is_escape ? 3 : 1);
    }
    return pattern == level;
}

bool matches_filter(std::string_view filter, std::string_view name, const MqttClient& client) {
    if (name.starts_with('$') && !filter.starts_with('$')) return false;
    std::optional<std::string_view> patterns = filter, levels = name;
    while (patterns) {
        const std::string_view pattern = take_level(patterns);
        if (pattern == "#") return true;
        if (!levels) return false;
        const std::string_view level = take_level(levels);
        if (level == "#" || (pattern != "+" && !matches_level(pattern, level, client)))
            return false;
    }
    return !levels;
}

bool denies(const MqttRule& rule, std::string_view name, const MqttClient& client) {
    return rule.access == kAny && ((rule.filter.contains("%u") && is_unsafe_name(client.user)) ||
                                   (rule.filter.contains("%c") && is_unsafe_name(client.id)) ||
                                   matches_filter(rule.filter, name, client));
}

}  // namespace

std::optional<bool> decide(std::span<const MqttRule> rules, Access access, std::string_view name,
                           const MqttClient& client) {
    std::optional<bool> decision;
    for (const MqttRule& rule : rules) {
        if (denies(rule, name, client)) return false;
        if (!decision && (rule.access & access) && matches_filter(rule.filter, name, client))
            decision = true;
    }
    return decision;
}

bool is_mqtt_filter(std::string_view filter) {
    for (std::optional<std::string_view> rest = filter; rest;) {
        const std::string_view level = take_level(rest);
        if (level == "#" ? rest.has_value() : level != "+" && is_unsafe_name(level)) return false;
    }
    return !filter.empty();
}

std::optional<std::string_view> apply_mqtt_rule(Selector& selector, std::string_view rule) {
    if (rule == "resetmqtt") {
        selector.topics.clear();
        return "";
    }
    for (const Access access : {kAny, kRead, kWrite, kReadWrite}) {
        if (!take_prefix(rule, kMqttWords[access])) continue;
        if (!is_mqtt_filter(rule) || split_rules(rule) != std::vector{std::string(rule)})
            return "This is no topic filter. + and # stand for whole levels, # comes last, and a "
                   "space is written as %20";
        MqttRule added{access, std::string(rule)};
        if (!std::ranges::count(selector.topics, added))
            selector.topics.push_back(std::move(added));
        return "";
    }
    return std::nullopt;
}

std::string describe(const MqttRule& rule) {
    return std::string(kMqttWords[rule.access]) + rule.filter;
}

}  // namespace asterias::users
