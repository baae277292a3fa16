// app/names/commands.h: asterias service, route and call. Each function returns the exit code.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "app/cli/port_operation.h"

namespace asterias::app {

struct ServiceOptions {
    std::string op;  // register | deregister | link | unlink | list | find | watch
    AccessOptions access;
    PortValues values;
    std::string id, address;  // the address is HOST:PORT
    double seconds = 0;       // watch; 0: no end
    uint64_t count = 0;       // watch: changes; 0: no end
    bool json = false;
};
// kCheckFailed: find has found nothing, or there was nothing to remove.
int run_service(const ServiceOptions& options);
// The command that an operation sends.
const grammar::Command& service_command_of(const std::string& op);
// The words of SERVICE.REGISTER. Errors: InvalidArgument.
Result<RespClient::Command> registration_of(const ServiceOptions& options);

// Each member is a path with dots and a JSON value.
using RuleMembers = std::vector<std::pair<std::string, std::string>>;

struct RuleOptions {
    // route list | show | add | remove | apply | export
    // service policy | breaker | drain | deliver | stats
    std::string command;
    AccessOptions access;
    std::string kind = "route", name;
    RuleMembers members;                  // from the flags of the usual members
    std::vector<std::string> set, unset;  // MEMBER=VALUE, and MEMBER
    std::string state;                    // of a breaker
    std::string file;                     // `-` is standard input
    bool removes = false;                 // policy, drain, deliver
    bool prune = false, dry_run = false;
    bool json = false;
};
// kCheckFailed: there is no such rule.
int run_rules(const RuleOptions& options);
// kCheckFailed: a node did not answer.
int run_service_stats(const RuleOptions& options);

struct CallOptions {
    AccessOptions access;
    std::string name, path, method;
    std::vector<std::string> headers;  // NAME: VALUE
    std::optional<std::string> body;   // this, or the file
    std::string file;                  // `-` is standard input
    std::string idempotency_key;
    std::string result;  // the ID of a queued call, whose response is fetched
    bool is_queued = false;
    double timeout_s = 30;
    bool include = false;
    bool json = false;
};
// kCheckFailed: the status is not 2xx. kUnreachable: it was not sent. kFailed: it may have run.
int run_call(const CallOptions& options);

struct ServiceRunOptions {
    ServiceOptions instance;  // name, ID, attributes, weight, login, and --json
    std::vector<std::string> command;
    std::string listen = "127.0.0.1", advertise;
    std::string content_type = "text/plain; charset=utf-8";
    uint32_t concurrency = 8;
    double timeout_s = 60, ttl_s = 10;
};
int run_as_service(const ServiceRunOptions& options);

}  // namespace asterias::app
