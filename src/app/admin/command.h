// app/admin/command.h: the row of an operator command.
// 1. An operation that changes something is POST /v1/NAME?op=OPERATION. Every other one is a GET.
// 2. The command line checks the type and presence of each parameter. A handler checks them again,
//    through Arguments, because any HTTP client may call it.
// Threading: rows are immutable; handlers run on shard 0.
#pragma once

#include <string>
#include <vector>

#include "app/admin/arguments.h"
#include "base/time.h"
#include "port/co_try.h"
#include "port/task.h"
#include "wire/admin/fields.h"

namespace asterias::config {
struct Loaded;
}
namespace asterias::edge {
class Guard;
struct User;
}  // namespace asterias::edge
namespace asterias::node {
class ClusterAccess;
class ClusterServices;
}  // namespace asterias::node

namespace asterias::app {

class Invocation;

struct Parameter {
    enum class Type : uint8_t {
        Text,
        Flag,    // --NAME sends 1
        Switch,  // --NAME sends 1, and --no-NAME sends 0
        Number,
        Node,  // the number of a node
        Size,  // such as 2GiB on the command line, and a number of bytes in the request
    };
    std::string name;  // in the request; the option is --NAME, with hyphens for underscores
    Type type = Type::Text;
    std::string help;
    std::string off_help{};  // of --no-NAME
    std::string position{};  // if not empty, the value is an argument of this name and no option
    bool required = false;
    std::vector<std::string> choices{};
    int most = 0;            // if not 0, a Number is from 1 to this
    bool local = false;      // only the command line uses the value
    std::string fallback{};  // the value if none is given
    bool secret = false;     // it travels in a JSON body, and never in a URL; needs Rights::Users
    bool http_only = false;  // the command line computes the value

    std::string option() const;
};

// What a handler works on.
struct AdminTarget {
    node::ClusterServices& cluster;
    node::ClusterAccess& access;
    const config::Loaded& settings;  // with which the node runs now
    edge::Guard& guard;
    std::string user{}, address{};  // of the client
    // Whether it may read that key. Empty on a route that may be open to strangers.
    std::function<bool(std::string_view key)> may_read{};
    const edge::User* viewer = nullptr;  // the client; null only where a node asks for its status
};

// Errors: InvalidArgument, NotFound, Conflict (refused), Timeout and Closed (the change may have
// been made). Every other error means that the node cannot answer now.
using AdminReply = port::Task<Result<json::Object>>;

template <admin::Record T>
Result<json::Object> json_or_error(const Result<T>& reply) {
    if (!reply) return std::unexpected(reply.error());
    return to_json(*reply);
}

struct Operation {
    std::string name{};  // empty for `asterias NAME` itself
    std::string help{};
    std::string footer{};
    bool changes = false;
    bool http_only = false;         // a step of another operation of the command line
    bool tells_users_more = false;  // so the command line tries admin_path() first
    std::vector<Parameter> parameters{};
    // Both arguments outlive the task.
    AdminReply (*handler)(const AdminTarget&, const Arguments&) = nullptr;
    // The rest is optional. `print` replaces the generic printer, and is not called with --json.
    void (*print)(const json::Value& reply, const Arguments&) = nullptr;
    int (*exit_code)(const json::Value& reply) = nullptr;
    // Replaces all that the command line does, for example to follow a change until it is done.
    int (*run)(Invocation&) = nullptr;
};

// The rights that a client needs for /v1/NAME. /v1/admin/NAME always needs a user.
enum class Rights : uint8_t {
    Operator,  // a user with asterias.view; to change something, with asterias.operate
    Users,     // a user who may run ACL LIST; to change something, ACL SETUSER
    HttpOpen,  // as the setting http-open says; only for routes that were released without users
};

struct AdminCommand {
    std::string name;
    std::string help;
    std::string footer{};
    Rights rights = Rights::Operator;
    // If not empty, this page of edge/http/pages.h takes the place of /v1/NAME.
    std::string page{};
    std::string route{};  // if /v1/NAME is taken
    bool http_only = false;
    bool makes_profile = false;       // so a profile that is named need not exist
    bool is_about_data = false;       // so a name that does not exist gives exit code 4, and not 2
    Duration patience = seconds(20);  // of the command line, for one request
    // Of all operations. One that is required is required only for changes.
    std::vector<Parameter> parameters{};
    std::vector<Operation> operations;

    std::string path() const {
        return !page.empty() ? page : route.empty() ? "/v1/" + name : route;
    }
    std::string admin_path() const { return "/v1/admin/" + name; }
    // The shared parameters, and then those of the operation.
    std::vector<Parameter> parameters_of(const Operation& operation) const;
    // The operation that a request means, or null if the command has none of that kind. Errors:
    // InvalidArgument (`op` names no change).
    Result<const Operation*> operation_for(bool changes, const std::string& op) const;
};

}  // namespace asterias::app
