// app/parser/command_line.h: the commands of those who use a cluster, declared for the command
// line: kv, lock run, elect, service, queue, topic, import, export, bench, top, profile, lab, map,
// completion, help. Those of its operators are rows of app/admin.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "app/cli/commands.h"
#include "app/cli/lab.h"
#include "app/cli/queue_operations.h"
#include "app/cli/topic/operations.h"
#include "tool/bench/bench.h"
#include "tool/follow/follow.h"
#include "tool/transfer/transfer.h"

namespace CLI {
class App;
class Validator;
}  // namespace CLI

namespace asterias::app {

class UserCommands {
public:
    // `app` keeps pointers into this: it must outlive it.
    void declare(CLI::App& app);
    // Once parsed: the exit code, if it was one of these.
    std::optional<int> run(const CLI::App& app) const;

private:
    void declare_kv(CLI::App& app);
    void declare_locks(CLI::App& app);
    void declare_services(CLI::App& app);
    void declare_queues(CLI::App& app);
    void declare_topics(CLI::App& app);
    void declare_operation(CLI::App& op, const char* family, const PortOperation& operation,
                           std::span<const PortArgument> arguments);
    void declare_transfers(CLI::App& app);
    void declare_bench(CLI::App& app);
    void declare_top(CLI::App& app);
    void declare_profile(CLI::App& app);
    void declare_lab(CLI::App& app);
    void declare_words(CLI::App& app);
    int run_help(const CLI::App& app) const;

    std::string asked_;
    KvOptions kv_;
    LockRunOptions lock_;
    ServiceOptions service_;
    PortOptions port_;
    TransferOptions transfer_;
    std::string vhost_;
    SourceOptions source_;
    BenchOptions bench_;
    TopOptions top_;
    ProfileOptions profile_;
    LabOptions lab_;
    MapOptions map_;
    std::string shell_;
    struct Help {
        std::vector<std::string> words;
        bool man = false, json = false;
    } help_;
};

// Takes seconds, or a time with a unit, and leaves seconds.
CLI::Validator seconds_from(double least, double most);
// Takes a size with a unit, and leaves bytes.
CLI::Validator size_between(const char* least, const char* most);
// The options with which a command logs in; with `nodes`, also --node.
void declare_door(CLI::App& command, AccessOptions& access, bool nodes = true);
// The option that names the nodes whose HTTP door is asked; `numbers`: --node is a node's number.
void declare_http_door(CLI::App& command, std::string& address, bool numbers = false);
// Adds --user, --tls and their like to every command below this one that asks a node.
void declare_login(CLI::App& command, AccessOptions& access);

// The options of a Link: --timeout, and those of the Redis port.
void declare_link(CLI::App& command, TransferOptions& options);

// What is wrong with a command line that CLI11 refuses: its own words, the nearest names to those
// that there are not, and the commands that could have stood there.
std::string explain(const CLI::App& app, const std::string& what);

}  // namespace asterias::app
