#include "edge/shared/rows.h"

#include <algorithm>
#include <map>

#include "proto/resp/command_info.h"

namespace asterias::edge {

using resp::CommandId;

resp::Request wrapped_in(CommandId outer, const resp::Request& request) {
    resp::Request inner;
    for (const Bytes& word : request.arguments().subspan(resp::command_spec(outer).wrapped_at()))
        inner.push_back(word);
    return inner;
}

const resp::CommandSpec& acting_row(const resp::CommandSpec& spec, const resp::Request& request) {
    if (spec.id != CommandId::AsteriasWith) return spec;
    const auto resolved = resp::resolve_command(wrapped_in(spec.id, request));
    const auto* inner = std::get_if<const resp::CommandSpec*>(&resolved);
    return inner && takes_fence(**inner) ? **inner : spec;
}

bool writes(const resp::CommandSpec& spec) {
    return spec.flags & resp::kWrite || spec.id == CommandId::Publish ||
           spec.id == CommandId::SPublish || spec.wraps_command();
}

// Scripts are exempt, because a read-only user's script runs in read-only mode.
bool needs_all_rights(const resp::CommandSpec& spec) {
    return (writes(spec) && !spec.runs_script()) || spec.flags & resp::kAdmin;
}

bool changes_users(const resp::CommandSpec& spec) {
    return spec.id == CommandId::AclSetUser || spec.id == CommandId::AclDelUser ||
           spec.id == CommandId::AclLoad;
}

bool awaits_users(const resp::CommandSpec& spec) {
    return changes_users(spec) || spec.id == CommandId::AclSave;
}

// The flag kNoScript marks connection commands and admin commands. Only the former count here.
bool needs_connection(const resp::CommandSpec& spec) {
    if (spec.id == CommandId::Select || spec.id == CommandId::Monitor ||
        spec.id == CommandId::ReplConf || spec.id == CommandId::Sync ||
        spec.id == CommandId::Wait || spec.id == CommandId::WaitAof)
        return true;
    const bool stored = spec.by == resp::CommandClass::Keyed || spec.by == resp::CommandClass::Span;
    if (stored || spec.wraps_command() || spec.id == CommandId::AsteriasFeed ||
        spec.id == CommandId::AsteriasApply || spec.id == CommandId::AsteriasKeys ||
        spec.id == CommandId::AsteriasId || spec.id == CommandId::AsteriasTime ||
        spec.container == CommandId::Acl)
        return false;
    return spec.flags & resp::kNoScript && !(spec.flags & resp::kAdmin);
}

Joining joining_of(const resp::CommandSpec& spec) {
    using enum CommandId;
    const auto is_among = [&spec](std::initializer_list<CommandId> ids) {
        return std::ranges::find(ids, spec.id) != ids.end();
    };
#define JOINS(...) \
    if (is_among({__VA_ARGS__})) return {Joins::WithKeys};
#define JOINS_ALONE(error, ...) \
    if (is_among({__VA_ARGS__})) return {Joins::Alone, error};
#include "edge/all/rows.def"
#define FEATURE(of, make, rule) \
    if (spec.group == resp::CommandGroup::of) return {Joins::rule};
#include "edge/all/rows.def"
    return {Joins::AsInRedis};
}

bool takes_fence(const resp::CommandSpec& spec) {
    const Joins joins = joining_of(spec).joins;
    return spec.by == resp::CommandClass::Keyed && joins != Joins::Never && joins != Joins::Alone &&
           (spec.group != resp::CommandGroup::Scripting || spec.runs_script());
}

Durations::Durations(Registry& registry) {
    std::map<resp::CommandGroup, Histogram*> families;
    for (const resp::CommandSpec& spec : resp::command_table()) {
        Histogram*& family = families[spec.group];
        if (!family)
            family = &registry.histogram(
                "asterias_command_duration_seconds",
                "Time from the arrival of a command to its reply, over all ports.",
                "family=\"" + std::string(resp::group_name(spec.group)) + "\"");
        of_command_[static_cast<size_t>(spec.id)] = family;
    }
}

}  // namespace asterias::edge
