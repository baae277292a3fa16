// asterias upgrade: shows whether the formats of a new version are in use, and enables them.
#include <cstdio>

#include "app/admin/invocation.h"
#include "service/cluster/membership/upgrade.h"
#include "service/cluster/services.h"
#include "service/site/driver.h"

namespace asterias::app {
namespace {

// `target` outlives the task.
port::Task<Result<admin::Plan>> plan_finalizing(const AdminTarget& target, bool force) {
    admin::Plan plan;
    const auto versions =
        CO_TRY(co_await node::upgrade(target.access, false, target.cluster.log()));
    if (versions.finalized) co_return plan;
    plan.steps = {"enable the formats of this version, after which no earlier version can start"};
    plan.require(node::expect_upgraded(versions));
    if (!force) plan.require(co_await target.site->check_finalizing());
    co_return plan;
}

AdminReply check_upgrade(const AdminTarget& target, const Arguments& arguments) {
    CO_TRY(checked_arguments(arguments, {"finalize"}));
    co_return json_or_error(co_await plan_finalizing(target, arguments.flag("force")));
}

AdminReply answer_upgrade(const AdminTarget& target, const Arguments& arguments) {
    if (arguments.op() == "finalize") {
        CO_TRY(expect_no_dry_run(arguments));
        const admin::Plan plan = CO_TRY(co_await plan_finalizing(target, arguments.flag("force")));
        CO_TRY(plan.verdict());
    }
    co_return json_or_error(
        co_await node::upgrade(target.access, arguments.op() == "finalize", target.cluster.log()));
}

bool is_of_earlier_version(const admin::FormatVersions& versions) {
    return versions.newest < std::to_underlying(kv::kNewestLevel);
}

void print_versions(const json::Value& reply, const Arguments&) {
    const auto versions = admin::from_json<admin::FormatVersions>(reply);
    if (versions.finalized && is_of_earlier_version(versions)) {
        std::puts(
            "This node runs an earlier version than this command, and uses all formats of that "
            "version.\nStart this version on all nodes, then run: asterias upgrade finalize");
        return;
    }
    if (versions.finalized) {
        std::puts("All formats of this version are in use. An earlier version cannot be started.");
        return;
    }
    std::puts("This cluster was upgraded. It stores only what the earlier version can read.");
    bool ready = true;
    for (const auto& each : versions.nodes) {
        const uint64_t knows = each.knows.value_or(0);
        ready = ready && knows >= versions.newest;
        std::printf("  node %s: %s\n", std::to_string(each.node).c_str(),
                    each.error                 ? each.error->c_str()
                    : knows > versions.newest  ? "runs a later version"
                    : knows == versions.newest ? "runs this version"
                                               : "runs an earlier version");
    }
    std::puts(ready ? "If you do not want to go back, run: asterias upgrade finalize"
                    : "Start this version on all nodes, then run: asterias upgrade finalize");
}

int run_finalize(Invocation& call) {
    if (call.arguments.flag("dry_run")) return run_check(call, {"force"});
    const auto body = TRY_OR_EXIT(call.ask());
    const json::Value reply = json::parse_or_null(body);
    call.caller.json ? void(std::fputs(body.c_str(), stdout))
                     : print_versions(reply, call.arguments);
    return is_of_earlier_version(admin::from_json<admin::FormatVersions>(reply)) ? kCheckFailed
                                                                                 : kDone;
}

}  // namespace

AdminCommand upgrade_command() {
    return {
        .name = "upgrade",
        .help = "Show whether the data formats of a new version are in use, and enable them",
        .footer = "Example: asterias upgrade",
        .rights = Rights::HttpOpen,
        .patience = seconds(30),
        .operations = {
            {.handler = answer_upgrade, .print = print_versions},
            {.name = "finalize",
             .help = "Enable all formats of this version; after that, an earlier version cannot "
                     "be started",
             .footer = "Example: asterias upgrade finalize",
             .changes = true,
             .parameters = {{.name = "force",
                             .type = Parameter::Type::Flag,
                             .help = "Proceed although the other site may run an earlier version"},
                            dry_run_parameter()},
             .handler = answer_upgrade,
             .run = run_finalize},
            check_operation(check_upgrade, {"finalize"})}};
}

}  // namespace asterias::app
