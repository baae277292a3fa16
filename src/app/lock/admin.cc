// asterias lock list, describe, revoke and reset.
#include <cstdio>

#include "app/admin/command.h"
#include "client/console/text.h"
#include "service/lock/operations.h"

namespace asterias::app {
namespace {

AdminReply answer_locks(const AdminTarget& target, const Arguments& arguments) {
    node::ClusterAccess& access = target.access;
    if (arguments.has("name") && !target.may_read(arguments.text("name")))
        co_return fail(Errc::NotFound, "this user has no right to read a lock of this name");
    if (arguments.has("name"))
        co_return json_or_error(co_await node::describe_lock(access, arguments.text("name")));
    // The client resumes after the page's last name, so a page that has `more` set needs a name.
    for (std::string after = arguments.text("after");;) {
        auto page = co_await node::list_locks(access, arguments.text("prefix"), after);
        if (!page || page->locks.empty()) co_return json_or_error(page);
        after = page->locks.back().name;
        std::erase_if(page->locks, [&](const auto& lock) { return !target.may_read(lock.name); });
        if (!page->locks.empty() || !page->more) co_return json_or_error(page);
    }
}

AdminReply answer_lock_revoke(const AdminTarget& target, const Arguments& arguments) {
    const auto name = CO_TRY(arguments.required("name"));
    const auto revoked = CO_TRY(co_await node::revoke_holders(target.access, name));
    co_return json::Object().add("revoked", revoked);
}

AdminReply answer_lock_reset(const AdminTarget& target, const Arguments&) {
    const auto era = CO_TRY(co_await node::begin_era(target.access));
    co_return json::Object().add("era", era);
}

std::string mode_text(const admin::Lock& lock) {
    return lock.mode + (lock.limit ? " of " + std::to_string(lock.limit) : "");
}

std::string age_text(const admin::Lock::Claim& claim) {
    return std::to_string(claim.age_ms / 1000) + " s";
}

void print_locks(const json::Value& reply, const Arguments&) {
    const auto list = admin::from_json<admin::LockList>(reply);
    if (list.locks.empty()) return void(std::puts("No lock is held or waited for."));
    std::vector<std::vector<std::string>> rows{
        {"name", "mode", "holding", "waiting", "first holder", "for"}};
    for (const admin::Lock& lock : list.locks) {
        const bool is_held = !lock.holders.empty();
        rows.push_back({shown(lock.name), mode_text(lock), std::to_string(lock.holding),
                        std::to_string(lock.waiting), is_held ? shown(lock.holders[0].label) : "",
                        is_held ? age_text(lock.holders[0]) : ""});
    }
    std::fputs(table_text(rows).c_str(), stdout);
    if (list.more) std::puts("There may be more. Give the last name to --after.");
}

void print_lock(const json::Value& reply, const Arguments&) {
    const auto lock = admin::from_json<admin::Lock>(reply);
    std::puts((shown(lock.name) + ": " + mode_text(lock) + ", " + std::to_string(lock.holding) +
               " holding, " + std::to_string(lock.waiting) + " waiting")
                  .c_str());
    std::vector<std::vector<std::string>> rows{{"token", "mode", "for", "lease", "value"}};
    for (const auto* claims : {&lock.holders, &lock.waiters})
        for (const admin::Lock::Claim& claim : *claims)
            rows.push_back({claim.token.empty() ? "waits" : claim.token, claim.mode,
                            age_text(claim), shown(claim.label), shown(claim.value)});
    std::fputs(table_text(rows).c_str(), stdout);
}

void print_revoked(const json::Value& reply, const Arguments&) {
    std::printf("Ended %s.\n", count_text(reply.number("revoked"), "lease").c_str());
}

void print_reset(const json::Value&, const Arguments&) {
    std::puts("All leases end, and all earlier tokens are refused.");
}

}  // namespace

AdminCommand lock_command() {
    const Parameter name{
        .name = "name", .help = "Name of the lock", .position = "name", .required = true};
    return {.name = "lock",
            .help = "Run a program under a lock; show and break locks",
            .is_about_data = true,
            .operations = {
                {.name = "list",
                 .help = "List the locks, semaphores, barriers and elections that are in use",
                 .footer = "Example: asterias lock list --prefix jobs:",
                 .parameters = {{.name = "prefix", .help = "List only the names with this prefix"},
                                {.name = "after", .help = "Start the list after this name"}},
                 .handler = answer_locks,
                 .print = print_locks},
                {.name = "describe",
                 .help = "Show the holders of a lock, and its queue",
                 .footer = "Example: asterias lock describe jobs:nightly",
                 .parameters = {name},
                 .handler = answer_locks,
                 .print = print_lock},
                {.name = "revoke",
                 .help = "End the leases of a lock's holders, so that the next waiter acquires it",
                 .footer = "Example: asterias lock revoke jobs:nightly",
                 .changes = true,
                 .parameters = {name},
                 .handler = answer_lock_revoke,
                 .print = print_revoked},
                {.name = "reset",
                 .help = "End all leases and refuse all earlier tokens, as a restore does",
                 .footer = "Example: asterias lock reset",
                 .changes = true,
                 .handler = answer_lock_reset,
                 .print = print_reset}}};
}

}  // namespace asterias::app
