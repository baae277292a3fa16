// asterias etcd status: shows the state of the store that serves the etcd port.
#include <cstdio>

#include "app/admin/command.h"
#include "client/console/text.h"
#include "service/etcd/status.h"

namespace asterias::app {
namespace {

AdminReply answer_etcd_status(const AdminTarget& target, const Arguments&) {
    co_return json_or_error(co_await node::etcd_status(target.access));
}

void print_etcd_status(const json::Value& reply, const Arguments&) {
    const auto status = admin::from_json<admin::EtcdStatus>(reply);
    if (status.revision == 0) return void(std::puts("No client has used the etcd port."));
    std::string text = "Revision " + std::to_string(status.revision) + ", ";
    text +=
        status.compacted ? "compacted at " + std::to_string(status.compacted) : "never compacted";
    text += ".\n" + count_text(status.keys, "key") + " with " + size_text(status.present_bytes) +
            ", " + size_text(status.history_bytes) + " of history, " +
            count_text(status.leases, "lease") + ".\n";
    if (status.bytes_max)
        text += "The quota counts " + size_text(status.counted_bytes) + " of " +
                size_text(status.bytes_max) + ".\n";
    std::vector<std::vector<std::string>> rows{{"node", "connections", "watches"}};
    for (const admin::EtcdStatus::Node& one : status.nodes)
        rows.push_back({std::to_string(one.node), std::to_string(one.connections),
                        std::to_string(one.watches)});
    std::fputs((text + table_text(rows)).c_str(), stdout);
}

}  // namespace

AdminCommand etcd_command() {
    return {
        .name = "etcd",
        .help = "Show the store behind the etcd port",
        .operations = {{.name = "status",
                        .help = "Show its revision, size and leases, and the watches of each node",
                        .footer = "Example: asterias etcd status",
                        .handler = answer_etcd_status,
                        .print = print_etcd_status}}};
}

}  // namespace asterias::app
