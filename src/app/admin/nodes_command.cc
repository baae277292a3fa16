// GET /v1/nodes: where a client can ask next when this node is gone.
#include "app/admin/command.h"
#include "service/cluster/health/status.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

AdminReply answer_nodes(const AdminTarget& target, const Arguments&) {
    co_return to_json(co_await node::http_endpoints(target.access));
}

}  // namespace

AdminCommand nodes_command() {
    return {.name = "nodes",
            .help = "List the HTTP ports of this node, and of the nodes that are connected to it",
            .rights = Rights::HttpOpen,
            .http_only = true,
            .operations = {{.handler = answer_nodes}}};
}

}  // namespace asterias::app
