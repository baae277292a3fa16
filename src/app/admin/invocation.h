// app/admin/invocation.h: one run of an operator command in the command line, and its replies as
// text for people.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "app/admin/command.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "client/doors.h"
#include "client/operate.h"
#include "wire/admin/nodes.h"
#include "wire/json/json.h"

namespace asterias::app {

// Replies as text for people. Pure.

// Any reply: a line for each field, and a table for each array of objects.
std::string generic_text(const json::Value& reply);

// One run of an operator command in the command line.
// Threading: one thread.

// The parsed command line.
struct AdminOptions {
    const AdminCommand* command = nullptr;
    const Operation* operation = nullptr;
    Arguments arguments;
    std::string address;  // comma-separated node addresses; see door_of()
    bool json = false;
};

// Returns true if --node is a parameter here. Only --node-address then selects the node to ask.
bool takes_node_option(const AdminCommand& command, const Operation& operation);
// The options --no-wait and --timeout, for a command that waits until its change is done.
Parameter no_wait_parameter(std::string help = "Do not wait until the change is complete");
Parameter timeout_parameter(std::string fallback = "600",
                            std::string help = "Seconds to wait; the change continues after that");

int run_admin(const AdminOptions& options);

class Invocation {
public:
    // `options` outlives the invocation.
    Invocation(const AdminOptions& options, const Caller& who, port::Address address)
        : arguments(options.arguments),
          caller(who),
          options_(options),
          doors_(std::move(address), caller) {}

    Arguments arguments;
    const Caller caller;

    // Sends the request to the chosen node. On failure, prints the reason and returns the exit
    // code. A `run` hook may set the argument `op` to a change that is http_only.
    std::expected<std::string, int> ask();
    std::expected<std::string, int> ask(const Arguments& query);  // sends a GET with `query`
    // Sends a GET to the chosen node and to each node connected to it, and returns the replies by
    // node. The reply is empty for an unreachable node, and {} for the node `skipped`.
    std::map<uint64_t, std::string> ask_every_node(const Arguments& query, uint64_t skipped = 0);
    // Returns the body of a successful response. Fails in the same way as ask().
    std::expected<std::string, int> body_of(Result<HttpAnswer> answer) const;
    // Prints the body with --json, and else the sentence. Returns kDone.
    int print(const std::string& body, const std::string& sentence) const;
    const port::Address& address() const { return doors_.present(); }

    // The functions below are for changes that continue even if the accepting node fails.
    // Fetches the addresses of the other nodes. Fails in the same way as ask().
    std::expected<void, int> learn_nodes();
    // Sends the request. An error means that it is unknown whether the change was accepted.
    Result<HttpAnswer> submit();
    Result<HttpAnswer> submit(const Arguments& query);  // sends `query` instead of `arguments`
    // Sends one GET to the command's route. After a failure, switches to the next node.
    std::optional<json::Value> look(const Arguments& query);

    struct Pace {
        Duration pause = milliseconds(200);
        Duration silence = seconds(20);  // follow() gives up after this long without a reply
        bool errors_break_silence = false;
        bool endless = false;  // if true, --timeout is ignored
    };
    struct GaveUp {
        int exit_code;
        std::string why;
    };
    // follow() polls until the judge returns an exit code.
    using Judge = std::function<std::optional<int>(const json::Value& reply)>;
    std::expected<int, GaveUp> follow(const Arguments& query, const Pace& pace, const Judge& judge);
    // Prints the outcome, followed by the fields in `more` with --json. Returns kDone.
    int finish(const char* outcome, const json::Object& more = {}) const;

private:
    std::string target(const Arguments& query) const;
    std::string own_target() const;

    const AdminOptions& options_;
    Doors doors_;
    bool answered_ = false;  // the last look() got a response, possibly an error
};

// The checks before a change, and the option --dry-run. A check is POST
// /v1/NAME?op=check&of=OPERATION, with the parameters of that operation. It is an operation of its
// own, because a node of 0.3.0 would ignore a parameter, and make the change. Threading: one
// thread.

Parameter dry_run_parameter();
// The handler replies with an admin::Plan.
Operation check_operation(decltype(Operation::handler) handler, std::vector<std::string> of);
// For that handler: returns the arguments of the operation to check, which is one of `of`.
// Errors of these two: InvalidArgument.
Result<Arguments> checked_arguments(Arguments arguments,
                                    std::initializer_list<std::string_view> of);
// For the handler of a change.
Result<> expect_no_dry_run(const Arguments& arguments);

// Asks the node to check the operation `of`, with the arguments `names`. Without --dry-run, a node
// that cannot check gives an empty plan. Fails in the same way as Invocation::ask().
std::expected<admin::Plan, int> ask_plan(Invocation& call, const std::string& of,
                                         std::initializer_list<const char*> names);
// Ends the command with an exit code, after it has printed the obstacles or, for --dry-run, the
// steps.
std::expected<void, int> pass_plan(const Invocation& call, const admin::Plan& plan);
// Does both for the command's own operation. Requires: --dry-run.
int run_check(Invocation& call, std::initializer_list<const char*> names);

}  // namespace asterias::app
