// asterias audit: the latest logins, refusals and commands of administrators. Each node keeps its
// own events, so the command line asks all nodes.
#include <algorithm>
#include <cstdio>
#include <map>
#include <utility>

#include "app/admin/invocation.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "edge/shared/guard.h"
#include "service/cluster/access.h"
#include "wire/admin/security.h"

namespace asterias::app {
namespace {

constexpr size_t kAuditShown = 50;

AdminReply list_events(const AdminTarget& target, const Arguments& arguments) {
    const auto limit = CO_TRY(arguments.number("limit"));
    const std::string kind = arguments.text("kind"), name = arguments.text("name");
    if (!kind.empty() && std::ranges::count(edge::AuditEvent::kKinds, kind) == 0)
        co_return fail(Errc::InvalidArgument, "kind must be login, refusal, inspection or change");
    const auto kind_of = [](const edge::AuditEvent& event) {
        return std::string(edge::AuditEvent::kKinds[static_cast<size_t>(event.kind)]);
    };
    std::vector<edge::AuditEvent> events;
    target.guard.with_audit([&](const edge::Audit& audit) {
        events = audit.latest(limit ? limit : kAuditShown, [&](const edge::AuditEvent& event) {
            return (kind.empty() || kind == kind_of(event)) &&
                   (name.empty() || name == event.actor.user);
        });
    });
    admin::AuditEvents reply;
    for (const edge::AuditEvent& event : events)
        reply.events.push_back({event.first.millis(), kind_of(event), event.actor.user,
                                event.actor.address, std::string(event.actor.door), event.what,
                                event.detail, event.count, event.last.millis(),
                                target.access.self().value});
    co_return to_json(reply);
}

void print_event(const admin::AuditEvent& event) {
    const std::string time = utc_text(event.time_ms, "%FT%TZ");
    std::string line = "node " + std::to_string(event.node) + "  " + event.kind + "  " +
                       event.user + " from " + event.from + " (" + event.door + ")  " + event.what;
    if (!event.detail.empty()) line += ": " + event.detail;
    if (event.count > 1) line += ", " + std::to_string(event.count) + " times";
    std::printf("%s  %s\n", time.data(), without_controls(line).c_str());
}

int run_audit(Invocation& call) {
    const auto body = TRY_OR_EXIT(call.ask());
    auto all = admin::from_text<admin::AuditEvents>(body);
    const auto replies =
        call.ask_every_node(call.arguments, all.events.empty() ? 0 : all.events.front().node);
    if (replies.empty()) call.caller.tell("the other nodes are unknown, and were not asked");
    for (const auto& [node, text] : replies) {
        if (text.empty()) all.unreached.push_back(node);
        const auto more = admin::from_text<admin::AuditEvents>(text).events;
        all.events.insert(all.events.end(), more.begin(), more.end());
    }
    std::multimap<int64_t, admin::AuditEvent> by_time;  // keeps the order within a millisecond
    for (const admin::AuditEvent& event : std::exchange(all.events, {}))
        by_time.emplace(event.time_ms, event);
    for (const auto& [time, event] : by_time)
        all.events.push_back(event);
    const uint64_t limit = call.arguments.number("limit").value_or(0);
    const size_t kept = std::min<size_t>(limit ? limit : kAuditShown, all.events.size());
    all.events.erase(all.events.begin(), all.events.end() - static_cast<ptrdiff_t>(kept));
    if (call.caller.json) {
        print_json(admin::to_json(all));
        return kDone;
    }
    std::ranges::for_each(all.events, print_event);
    if (all.events.empty()) std::puts("The audit log has no such event.");
    for (const uint64_t node : all.unreached)
        std::printf("Node %s could not be asked.\n", std::to_string(node).c_str());
    return kDone;
}

}  // namespace

AdminCommand audit_command() {
    return {.name = "audit",
            .help = "Show the latest logins, refusals and commands of administrators",
            .footer = "Example: asterias audit --kind refusal",
            .rights = Rights::Users,
            .parameters = {{.name = "kind",
                            .help = "Show only events of this kind",
                            .choices = {"login", "refusal", "inspection", "change"}},
                           {.name = "name", .help = "Show only the events of this user"},
                           {.name = "limit",
                            .type = Parameter::Type::Number,
                            .help = "Number of events; by default 50",
                            .most = 10'000}},
            .operations = {{.handler = list_events, .run = run_audit}}};
}

}  // namespace asterias::app
