// asterias upgrade: shows whether the formats of a new version are in use, and enables them.
#include <cstdio>

#include "app/admin/command.h"
#include "service/cluster/membership/upgrade.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

AdminReply answer_upgrade(const AdminTarget& target, const Arguments& arguments) {
    co_return json_or_error(
        co_await node::upgrade(target.access, arguments.op() == "finalize", target.cluster.log()));
}

void print_versions(const json::Value& reply, const Arguments&) {
    const auto versions = admin::from_json<admin::FormatVersions>(reply);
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
             .handler = answer_upgrade,
             .print = print_versions}}};
}

}  // namespace asterias::app
