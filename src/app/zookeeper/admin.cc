// asterias zookeeper: shows the tree and the sessions of the ZooKeeper port. A user sees what it
// could read at that port without any digest.
#include <cstdio>

#include "app/admin/command.h"
#include "base/text.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "edge/shared/users/sight.h"
#include "edge/zookeeper/rights.h"
#include "service/zookeeper/survey.h"

namespace asterias::app {
namespace {

namespace zk = zookeeper;
using edge_zookeeper::PathRights;
using Rows = std::vector<std::vector<std::string>>;

// `target` outlives the task.
template <typename View>
port::Task<Result<View>> survey(const AdminTarget& target, zk::Survey asked) {
    const std::string text = CO_TRY(co_await node::survey_zookeeper(target.access, asked));
    co_return admin::from_text<View>(text);
}

AdminReply answer_status(const AdminTarget& target, const Arguments&) {
    const auto view = CO_TRY(co_await survey<zk::StatusView>(target, {}));
    co_return admin::to_json(view);
}

AdminReply answer_show(const AdminTarget& target, const Arguments& arguments) {
    const PathRights rights(*target.viewer);
    const std::string path = arguments.has("path") ? arguments.text("path") : "/";
    if (!zk::is_valid_path(path))
        co_return fail(Errc::InvalidArgument,
                       "a path begins with a slash and does not end with one, as in /shop/locks");
    if (!rights.may_read(path)) co_return admin::to_json(zk::NodeView());
    const zk::Survey asked{zk::Survey::Kind::Node, path, arguments.text("after"),
                           rights.identities()};
    auto view = CO_TRY(co_await survey<zk::NodeView>(target, asked));
    if (!view.znode && path != "/")
        co_return fail(Errc::NotFound, "there is no znode " + shown(path));
    view.is_readable |= !view.znode;
    std::erase_if(view.children, [&](const zk::NodeRow& row) { return !rights.may_see(row.path); });
    co_return admin::to_json(view);
}

AdminReply answer_sessions(const AdminTarget& target, const Arguments& arguments) {
    if (!edge::sees_all_clients(*target.viewer)) co_return admin::to_json(zk::SessionsView());
    const PathRights rights(*target.viewer);
    const zk::Survey asked{zk::Survey::Kind::Sessions, "", arguments.text("after"),
                           rights.identities()};
    auto view = CO_TRY(co_await survey<zk::SessionsView>(target, asked));
    for (zk::SessionRow& session : view.sessions)
        std::erase_if(session.ephemerals, [&](const auto& path) { return !rights.may_see(path); });
    co_return admin::to_json(view);
}

constexpr const char* kUnused = "No client has used the ZooKeeper port.";

void print_status(const json::Value& reply, const Arguments&) {
    const auto status = admin::from_json<zk::StatusView>(reply);
    if (status.znodes == 0) return void(std::puts(kUnused));
    std::puts((count_text(status.znodes, "znode") + " with " + size_text(status.bytes) + ", " +
               std::to_string(status.ephemerals) + " of them ephemeral. " +
               count_text(status.sessions, "session") + ". The last zxid is " + status.zxid + ".")
                  .c_str());
}

void print_page(const Rows& rows, const std::string& next) {
    std::fputs(table_text(rows).c_str(), stdout);
    if (!next.empty()) std::printf("For the next page, add --after %s\n", shown(next).c_str());
}

void print_znode(const json::Value& reply, const Arguments&) {
    auto view = admin::from_json<zk::NodeView>(reply);
    if (!view.is_readable) return void(std::puts("This user may not read the znode."));
    if (!view.znode) return void(std::puts(kUnused));
    for (const std::string& entry : view.acl)
        std::printf("ACL: %s\n", entry.c_str());
    if (!view.data.empty()) std::printf("Data: %s\n", view.data.c_str());
    view.children.insert(view.children.begin(), *view.znode);
    Rows rows{{"path", "kind", "version", "size", "children", "session"}};
    for (const zk::NodeRow& row : view.children)
        rows.push_back({shown(row.path), row.kind, std::to_string(row.version),
                        size_text(row.bytes), std::to_string(row.children), row.session});
    print_page(rows, view.next);
}

int exit_code_of_znode(const json::Value& reply) {
    return admin::from_json<zk::NodeView>(reply).is_readable ? kDone : kRefused;
}

void print_sessions(const json::Value& reply, const Arguments&) {
    const auto view = admin::from_json<zk::SessionsView>(reply);
    if (view.sessions.empty()) return void(std::puts("This user sees no session."));
    Rows rows{{"session", "client", "node", "timeout", "first ephemeral znodes"}};
    for (const zk::SessionRow& row : view.sessions)
        rows.push_back({row.id, row.address, std::to_string(row.node),
                        std::to_string(row.timeout_ms) + " ms",
                        shown(join_text(row.ephemerals, " "))});
    print_page(rows, view.next);
}

}  // namespace

AdminCommand zookeeper_command() {
    return {.name = "zookeeper",
            .help = "Show the tree and the sessions of the ZooKeeper port",
            .is_about_data = true,
            .operations = {
                {.name = "status",
                 .help = "Show the numbers of znodes and sessions",
                 .footer = "Example: asterias zookeeper status",
                 .handler = answer_status,
                 .print = print_status},
                {.name = "show",
                 .help = "Show a znode with its data, its ACL and its children",
                 .footer = "Example: asterias zookeeper show /clickhouse/tables",
                 .parameters = {{.name = "path",
                                 .help = "Path of the znode; by default, /",
                                 .position = "PATH"},
                                {.name = "after", .help = "Begin after the child with this name"}},
                 .handler = answer_show,
                 .print = print_znode,
                 .exit_code = exit_code_of_znode},
                {.name = "sessions",
                 .help = "List the sessions with their ephemeral znodes",
                 .footer = "Example: asterias zookeeper sessions",
                 .parameters = {{.name = "after", .help = "Begin after the session with this ID"}},
                 .handler = answer_sessions,
                 .print = print_sessions}}};
}

}  // namespace asterias::app
