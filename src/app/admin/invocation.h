// app/admin/invocation.h: one run of an operator command in the command line.
// Threading: one thread.
#pragma once

#include <functional>
#include <optional>

#include "app/admin/command.h"
#include "client/console/version.h"
#include "client/doors.h"
#include "client/operate.h"

namespace asterias::app {

// What the parser of the command line has read.
struct AdminOptions {
    const AdminCommand* command = nullptr;
    const Operation* operation = nullptr;
    Arguments arguments;
    std::string address;  // of nodes, with commas; see door_of()
    bool json = false;
};

// Whether --node is a parameter of this command, so that only --node-address names the node to ask.
bool takes_node_option(const AdminCommand& command, const Operation& operation);
// The two parameters of a change that the command line follows.
Parameter no_wait_parameter(std::string help = "Do not wait until the change is complete");
Parameter timeout_parameter(std::string fallback = "600",
                            std::string help = "Seconds to wait; the change continues after that");

// Returns the exit code.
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

    // Sends the request to the node that was chosen. The error is the exit code, and the reason has
    // been printed. A `run` may set the argument `op` to a change that is http_only.
    std::expected<std::string, int> ask();
    std::expected<std::string, int> ask(const Arguments& query);  // a GET of its own
    // Sends a GET to the chosen node and to each node that is connected to it, and returns the
    // replies by node. The reply is empty if the node could not be asked, and {} for `skipped`.
    std::map<uint64_t, std::string> ask_every_node(const Arguments& query, uint64_t skipped = 0);
    // Returns the body of a successful answer. The error is as that of ask().
    std::expected<std::string, int> body_of(Result<HttpAnswer> answer) const;
    const port::Address& address() const { return doors_.present(); }

    // The rest is for changes, which outlast the node that accepts them.
    // Learns the addresses of the other nodes. The error is as that of ask().
    std::expected<void, int> learn_nodes();
    // Sends the request. An error means that it is unknown whether the change was accepted.
    Result<HttpAnswer> submit();
    Result<HttpAnswer> submit(const Arguments& query);  // another one than that of the operation
    // One GET of the route of the command. After a failure, the next node is asked.
    std::optional<json::Value> look(const Arguments& query);

    struct Pace {
        Duration pause = milliseconds(200);
        Duration silence = seconds(20);  // without a reply, until the waiting ends
        bool errors_break_silence = false;
        bool endless = false;  // --timeout does not count
    };
    struct GaveUp {
        int exit_code;
        std::string why;
    };
    // Looks until `judge` returns an exit code.
    using Judge = std::function<std::optional<int>(const json::Value& reply)>;
    std::expected<int, GaveUp> follow(const Arguments& query, const Pace& pace, const Judge& judge);
    // Prints the outcome, with `more` fields behind it if JSON is wanted, and returns kDone.
    int finish(const char* outcome, const json::Object& more = {}) const;

private:
    std::string target(const Arguments& query) const;
    std::string own_target() const;

    const AdminOptions& options_;
    Doors doors_;
    bool answered_ = false;  // the last look(), even if with an error
};

}  // namespace asterias::app
