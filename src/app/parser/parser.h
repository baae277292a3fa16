// app/parser/parser.h: what the declarations of all commands share. Threading: one thread.
#pragma once

#include <any>
#include <functional>
#include <list>
#include <string>

#include "client/access.h"

namespace CLI {
class App;
class Validator;
}  // namespace CLI

namespace asterias::app {

struct AgentAccess;
struct TransferOptions;

class Parser {
public:
    using Action = std::function<int()>;  // returns the exit code

    explicit Parser(CLI::App& root) : app(root) {}

    // The one object of this type, which the options fill. It lives as long as the parser.
    template <typename T>
    T& options() {
        for (std::any& each : options_)
            if (T* found = std::any_cast<T>(&each)) return *found;
        return options_.emplace_back().emplace<T>();
    }
    // `action` becomes `chosen` if the command line names `command`, and none below it.
    void on(CLI::App& command, Action action);
    // The same for a command that asks a Redis port. It adds --json and the options of the login.
    template <typename Options>
    void on(CLI::App& command, Options& given, Action action) {
        add_common(command, given.json, given.access);
        on(command, std::move(action));
    }
    // The same for one of the operations that `run` tells apart by `op`.
    template <typename Options>
    void on(CLI::App& command, int (*run)(const Options&), const std::string& op) {
        Options& given = options<Options>();
        on(command, given, [&given, run, op] {
            given.op = op;
            return run(given);
        });
    }

    CLI::App& app;
    Action chosen;

private:
    static void add_common(CLI::App& command, bool& json, AccessOptions& access);

    std::list<std::any> options_;
};

// Call them in this order, because each may add to the commands of an earlier one.
void declare_admin_commands(Parser& parser);
void declare_backup_commands(Parser& parser);
void declare_user_commands(Parser& parser);
void declare_help_commands(Parser& parser);
void declare_call_commands(Parser& parser);
void declare_job_commands(Parser& parser);
void declare_agent_commands(Parser& parser);
void declare_sharing_commands(Parser& parser);
void declare_file_commands(Parser& parser);
void declare_spark_commands(Parser& parser);
void declare_sql_commands(Parser& parser);
// Gives the login to each command that asks a node, and the type TIME to each time.
void finish_declarations(CLI::App& command, AccessOptions& access);

// A command that only has commands below it.
CLI::App& add_family(CLI::App& parent, const std::string& name, const std::string& what);
// Takes seconds, or a time with a unit, and leaves seconds.
CLI::Validator seconds_from(double least, double most);
// Takes a whole number of `unit`, or a time with a unit, which it rounds up to such a number.
CLI::Validator time_in(Duration unit);
// Takes a size with a unit, and leaves bytes.
CLI::Validator size_between(const char* least, const char* most);
// An empty word is mostly a variable of the shell that is not set.
std::string not_empty(const std::string& word);

// The options with which a command logs in; with `nodes`, also --node.
void declare_door(CLI::App& command, AccessOptions& access, bool nodes = true);
// The option that names the nodes whose HTTP door is asked; `numbers`: --node is a node's number.
void declare_http_door(CLI::App& command, std::string& address, bool numbers = false);
// The options of a Link: --timeout, and those of the Redis port.
void declare_link(CLI::App& command, TransferOptions& options);
// --data and --json.
void declare_agent_access(CLI::App& command, AgentAccess& access);

inline constexpr const char* kProfileHelp =
    "File with the nodes, certificate authority and user of a cluster, or none; by default, "
    "ASTERIAS_PROFILE or ~/.config/asterias/profile";

}  // namespace asterias::app
