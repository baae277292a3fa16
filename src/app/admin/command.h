// app/admin/command.h: the definition of an operator command, as a row of the command table.
// 1. An operation that changes something is POST /v1/NAME?op=OPERATION. Every other one is a GET.
// 2. The command line checks the type and presence of each parameter. A handler checks them again,
//    through Arguments, because any HTTP client may call it.
// Threading: rows are immutable; handlers run on shard 0.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "port/co_try.h"
#include "port/task.h"
#include "wire/admin/fields.h"

namespace asterias::app {

// The values of the parameters of an operator command, as the query of its HTTP request has them.
// An empty value is the same as none. Threading: a value.

struct Arguments {
    std::map<std::string, std::string> values;
    std::string body{};  // of the request: for a secret, which a query would take into logs

    // The name of the operation.
    std::string op() const { return text("op"); }
    bool has(const std::string& name) const { return !text(name).empty(); }
    std::string text(const std::string& name) const;
    bool flag(const std::string& name) const { return text(name) == "1"; }
    // Errors of these two: InvalidArgument, naming the parameter.
    Result<std::string> required(const std::string& name) const;
    Result<uint64_t> number(const std::string& name) const;  // 0 if there is none
};

}  // namespace asterias::app

namespace asterias::backup {
class Service;
}
namespace asterias::config {
struct Loaded;
}
namespace asterias::edge {
class Gateway;
class Guard;
struct User;
}  // namespace asterias::edge
namespace asterias::node {
class ClusterAccess;
class ClusterServices;
}  // namespace asterias::node

namespace asterias::site {
class Driver;
}

namespace asterias::app {

class Invocation;

struct Parameter {
    enum class Type : uint8_t {
        Text,
        Flag,    // --NAME sends 1
        Switch,  // --NAME sends 1, and --no-NAME sends 0
        Number,
        Node,  // a node number
        Size,  // such as 2GiB on the command line, and a number of bytes in the request
        Time,  // a text such as 24h, which the handler reads
    };
    std::string name;  // in the request; the option is --NAME, with hyphens for underscores
    Type type = Type::Text;
    std::string help;
    std::string off_help{};  // the help text of --no-NAME
    std::string position{};  // if not empty, the name of a positional argument, not an option
    bool required = false;
    std::vector<std::string> choices{};
    int most = 0;            // if not 0, the maximum of a Number, whose minimum is then 1
    bool local = false;      // only the command line uses the value
    std::string fallback{};  // the default value
    bool secret = false;     // sent in a JSON body, never in a URL; not for Rights::HttpOpen
    bool http_only = false;  // the command line computes the value

    std::string option() const;
};

// The parts of the node that a handler uses, and the client that sent the request.
struct AdminTarget {
    node::ClusterServices& cluster;
    node::ClusterAccess& access;
    const config::Loaded& settings;  // the settings that the node is running with
    edge::Guard& guard;
    backup::Service& backups;
    std::string user{}, address{};  // identify the client
    // Checks whether the client may read `key`. Unset on a route that may need no login.
    std::function<bool(std::string_view key)> may_read{};
    const edge::User* viewer = nullptr;  // the client; null only where a node asks for its status
    site::Driver* site = nullptr;
    bool is_encrypted = false;                  // the request came over TLS
    std::function<edge::Gateway*()> gateway{};  // of shard 0, or null once the node is stopping
    std::function<bool()> clients_need_tls{};
    std::function<Result<json::Object>(const Arguments&)> restore_application{};
};

// Errors: InvalidArgument, NotFound, Conflict (refused), Timeout and Closed (the change may have
// been made). Every other error means that the node cannot answer now.
using AdminReply = port::Task<Result<json::Object>>;

template <admin::Record T>
Result<json::Object> json_or_error(const Result<T>& reply) {
    if (!reply) return std::unexpected(reply.error());
    return to_json(*reply);
}

// The operation GROUP-WORD of a group is `asterias NAME GROUP WORD` on the command line.
struct OperationGroup {
    std::string name{}, help{}, footer{};
};

struct Operation {
    std::string name{};  // empty for `asterias NAME` itself
    OperationGroup group{};
    std::string help{};
    std::string footer{};
    bool changes = false;
    bool http_only = false;         // true for an internal step of another CLI operation
    bool tells_users_more = false;  // logged-in users see more, so the CLI tries admin_path() first
    std::vector<Parameter> parameters{};
    // Both arguments outlive the task.
    AdminReply (*handler)(const AdminTarget&, const Arguments&) = nullptr;
    // The hooks below are optional. `print` replaces the generic printer, except with --json.
    void (*print)(const json::Value& reply, const Arguments&) = nullptr;
    int (*exit_code)(const json::Value& reply) = nullptr;
    // Replaces the default behaviour of the CLI, for example to wait until a change is done.
    int (*run)(Invocation&) = nullptr;
};

// The rights that a client needs for /v1/NAME. /v1/admin/NAME always needs a user.
enum class Rights : uint8_t {
    Operator,  // a user with asterias.view, or with asterias.operate for changes
    Users,     // a user who may run ACL LIST, or ACL SETUSER for changes
    HttpOpen,  // follows the setting http-open; only for routes released before logins existed
};

struct AdminCommand {
    std::string name;
    std::string help;
    std::string footer{};
    Rights rights = Rights::Operator;
    // If not empty, this page of edge/http/pages.h takes the place of /v1/NAME.
    std::string page{};
    std::string route{};  // replaces /v1/NAME if that path is already in use
    bool http_only = false;
    bool makes_profile = false;       // the command creates a profile, which need not exist yet
    bool is_about_data = false;       // if true, an unknown name gives exit code 4 instead of 2
    Duration patience = seconds(20);  // the CLI's timeout for one request
    // The parameters that all operations share. Here `required` applies only to changes.
    std::vector<Parameter> parameters{};
    std::vector<Operation> operations;

    std::string path() const {
        return !page.empty() ? page : route.empty() ? "/v1/" + name : route;
    }
    std::string admin_path() const { return "/v1/admin/" + name; }
    // Returns the shared parameters, followed by the operation's own parameters.
    std::vector<Parameter> parameters_of(const Operation& operation) const;
    // Returns the operation that a request selects, or null if the command has none of that kind.
    // Errors: InvalidArgument (`op` names no change).
    Result<const Operation*> operation_for(bool changes, const std::string& op) const;
};

}  // namespace asterias::app
