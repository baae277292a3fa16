#include "edge/shared/rows.h"

#include <algorithm>
#include <map>

#include "facet/topic_commands/requests.h"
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

// The script of a user who may only read runs as one that may only read.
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

// The commands that no script may run are those about a connection, and those of administrators.
bool needs_connection(const resp::CommandSpec& spec) {
    if (spec.id == CommandId::Select || spec.id == CommandId::Monitor) return true;
    const bool stored = spec.by == resp::CommandClass::Keyed || spec.by == resp::CommandClass::Span;
    if (stored || spec.wraps_command() || spec.id == CommandId::AsteriasFeed ||
        spec.id == CommandId::AsteriasApply || spec.id == CommandId::AsteriasKeys ||
        spec.id == CommandId::AsteriasId || spec.id == CommandId::AsteriasTime ||
        spec.container == CommandId::Acl)
        return false;
    return spec.flags & resp::kNoScript && !(spec.flags & resp::kAdmin);
}

bool takes_fence(const resp::CommandSpec& spec) {
    return spec.by == resp::CommandClass::Keyed && spec.group != resp::CommandGroup::Lock &&
           spec.group != resp::CommandGroup::Service && !topic_commands::takes_steps(spec) &&
           spec.group != resp::CommandGroup::File && spec.group != resp::CommandGroup::Job &&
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
