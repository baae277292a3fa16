// The command line: which commands there are and what they take. What they do is in the other
// files.
#include <cerrno>
#include <cstdio>
#include <string_view>

#include <CLI/CLI.hpp>

#include "app/cli/backup_command.h"
#include "app/cli/cluster_commands.h"
#include "app/cli/command_line.h"
#include "app/cli/commands.h"
#include "app/config/settings.h"
#include "app/server/serve.h"
#include "client/console/terminal.h"
#include "client/console/text.h"
#include "sim/command.h"
#include "tool/demo/demo.h"
#include "tool/dev/dev.h"

namespace asterias::app {
namespace {

// CLI11 would take -1 for a large one.
CLI::Validator node_number() {
    return {[](std::string& text) -> std::string {
                const bool digits = !text.empty() && text.size() <= 5 &&
                                    text.find_first_not_of("0123456789") == std::string::npos;
                if (digits && std::stoul(text) >= 1 && std::stoul(text) <= 65535) return "";
                const bool address = text.find(':') != std::string::npos;
                return "takes the number of a node, from 1 to 65535 (asterias status lists them), "
                       "not '" +
                       text + "'" +
                       (address ? "; use --node-address to choose the node to ask" : "");
            },
            "1-65535"};
}

// Nothing (for ever), or a number of rounds.
CLI::Validator loop_rounds() {
    return {
        [](std::string& text) -> std::string {
            const bool digits =
                text.size() <= 9 && text.find_first_not_of("0123456789") == std::string::npos;
            if (text.empty() || (digits && std::stoul(text) >= 1)) return "";
            return "takes a number of rounds from 1, or no value to repeat until Ctrl-C, not '" +
                   text + "'";
        },
        "[ROUNDS]"};
}

CLI::App* add_init(CLI::App& app, InitOptions& init) {
    auto* command =
        app.add_subcommand("init", "Create a cluster; run this exactly once, on its first node");
    command->add_option("--data", init.data, "Data directory of the first node")
        ->capture_default_str();
    command->add_option("--nodes", init.nodes, "Number of nodes that found the cluster (1 to 7)")
        ->capture_default_str();
    command->add_option("--shards", init.shards, "Event loops of this node")
        ->capture_default_str()
        ->check(CLI::Range(1, 64));
    command->add_option(
        "--keyspace", init.keyspaces,
        "Create this keyspace besides `default`, for the keys NAME:... (repeatable)");
    command->add_flag("--json", init.json, "Print JSON");
    command->footer("Example: asterias init --data /var/lib/asterias --nodes 3 --keyspace orders");
    return command;
}

// Every row of the table is a flag; what was said is kept as text.
void add_settings(CLI::App& command, ConfigOptions& options) {
    // Empty is a variable of somebody's script that was not set, and no wish for defaults.
    command.add_option("--config", options.file, "Settings file (TOML)")
        ->check([](const std::string& path) {
            return path.empty() ? "the path of a file is wanted, this one is empty" : "";
        });
    command.add_option("--default-data", options.default_data,
                       "Data directory, unless the setting `data` names one");
    for (const config::Row& row : config::rows()) {
        const std::string name = row.name;
        CLI::Option* option = nullptr;
        if (row.kind == config::Kind::Flag)
            option = command.add_flag_function(
                config::flag_of(row),
                [&options, name](int64_t times) {
                    options.flags[name] = times > 0 ? "true" : "false";
                },
                row.what);
        else
            option =
                command
                    .add_option_function<std::string>(
                        config::flag_of(row),
                        [&options, name](const std::string& text) { options.flags[name] = text; },
                        row.what)
                    ->default_str(config::get(row, {}));
        option->group(row.group);
    }
}

CLI::App* add_serve(CLI::App& app, ConfigOptions& serve) {
    auto* command = app.add_subcommand("serve", "Run a node");
    add_settings(*command, serve);
    command->footer(
        "Each flag is also a key of the file and an environment variable: --resp-port, resp-port,\n"
        "ASTERIAS_RESP_PORT. A flag overrides the environment, and the environment the file.\n"
        "Exit code 1: a later start may succeed (another process holds the directory or a port).\n"
        "Exit code 5: another start does not help. The directory has no node yet (use init, or "
        "--join),\n"
        "or its data is damaged, an old copy, or from another cluster.\n"
        "Example: asterias serve --data n2 --resp-port 6380 --http-port 8081 "
        "--peer-port 7401 --join 127.0.0.1:7400");
    return command;
}

CLI::App* add_config(CLI::App& app, ConfigOptions& config) {
    auto* command = app.add_subcommand(
        "config", "Show the settings that serve would use, and where each value comes from");
    add_settings(*command, config);
    command->add_flag("--markdown", config.markdown,
                      "Print docs/reference/configuration.md, which describes all settings");
    command->add_flag("--json", config.json, "Print JSON")->excludes("--markdown");
    command->footer("Example: asterias config --config node.toml --resp-port 6380");
    return command;
}

struct CheckOptions {
    std::string file;
    bool json = false;
};
CLI::App* add_check_config(CLI::App& app, CheckOptions& check) {
    auto* command = app.add_subcommand(
        "check-config", "Check whether serve would accept a settings file, and list all problems");
    command->add_option("file", check.file, "Settings file (TOML)")->required();
    command->add_flag("--json", check.json, "Print JSON");
    command->footer(
        "Exit code 0 if the file is valid. If not, exit code 2, and one line for each problem.\n"
        "Example: asterias check-config node.toml");
    return command;
}

CLI::App* add_dev(CLI::App& app, DevOptions& dev) {
    auto* command =
        app.add_subcommand("dev", "Run a cluster on this machine, without configuration");
    command->add_option("--nodes", dev.nodes, "Number of nodes")
        ->capture_default_str()
        ->check(CLI::Range(1, 7));
    command->add_option("--data", dev.data, "Directory for the data of all nodes")
        ->capture_default_str();
    command->add_option("--shards", dev.shards, "Event loops per node")
        ->capture_default_str()
        ->check(CLI::Range(1, 64));
    command->add_option("--resp-port", dev.resp_port, "Redis port of the first node")
        ->capture_default_str();
    command->add_option("--http-port", dev.http_port, "HTTP port of the first node")
        ->capture_default_str();
    command->add_option("--peer-port", dev.peer_port, "Peer port of the first node")
        ->capture_default_str();
    command->add_option("--dashboard-port", dev.dashboard_port,
                        "Port of the dashboard; by default 8079, or a free one if that is taken");
    command->add_option("--keyspace", dev.keyspaces,
                        "Create this keyspace besides `default` (repeatable)");
    command->add_option(
        "--cache", dev.cache,
        "Memory of each node for data that is read from files, such as 64MiB; by default, "
        "the nodes share a quarter of what the process may use");
    command->add_option("--log-level", dev.log_level, "Lowest level that the nodes log")
        ->capture_default_str()
        ->check(CLI::IsMember({"debug", "info", "warn", "error"}));
    command->add_flag("--json", dev.json, "Print the start summary as JSON");
    command->footer("Example: asterias dev --nodes 3");
    return command;
}

CLI::App* add_status(CLI::App& app, StatusOptions& status) {
    auto* command = app.add_subcommand("status", "Show nodes and groups, as one node sees them");
    declare_http_door(*command, status.address);
    command->add_flag("--all", status.all,
                      "List all groups; by default, healthy ones are left out after 12 lines");
    command->add_flag("--json", status.json, "Print JSON");
    command->footer("Example: asterias status --node 127.0.0.1:8081 --json");
    return command;
}

CLI::App* add_why(CLI::App& app, WhyOptions& why) {
    auto* command =
        app.add_subcommand("why", "Ask all nodes what is wrong, and show why and what to do next");
    declare_http_door(*command, why.address);
    command->add_option("--keyspace", why.keyspace,
                        "Check only this keyspace and the nodes, and explain where it is placed");
    command->add_flag("--json", why.json, "Print JSON");
    command->footer(
        "Exit code 0 if all is well, even if there is advice. Exit code 4 if something is wrong.\n"
        "Example: asterias why");
    return command;
}

void add_keyspace(CLI::App& app, KeyspaceOptions& keyspace) {
    auto* command =
        app.add_subcommand("keyspace", "List, create and drop keyspaces while the cluster serves");
    command->require_subcommand(1);
    const auto add = [&](const char* name, const char* what, bool one, bool change) {
        auto* op = command->add_subcommand(name, what);
        if (one)
            op->add_option("name", keyspace.name,
                           "Name of the keyspace, which is the prefix of its keys")
                ->required();
        declare_http_door(*op, keyspace.address);
        op->add_flag("--json", keyspace.json, "Print JSON");
        op->callback([&keyspace, name] { keyspace.op = name; });
        if (!change) return op;
        op->add_flag("--no-wait", keyspace.no_wait, "Do not wait until the change is complete");
        op->add_option("--timeout", keyspace.timeout_s,
                       "Seconds to wait; the change continues after that")
            ->capture_default_str();
        return op;
    };
    add("list", "List the keyspaces, with the progress of those being created or dropped", false,
        false)
        ->footer("Example: asterias keyspace list");
    add("describe", "Describe in words what a keyspace promises", true, false)
        ->footer("Example: asterias keyspace describe cart");
    auto* op = add("create", "Create a keyspace for the keys that begin with its name and a colon",
                   true, true);
    op->add_option("--copies", keyspace.copies,
                   "Number of nodes that hold it; by default 3, or all nodes if there are fewer")
        ->check(CLI::Range(1, 7));
    op->add_option("--on", keyspace.on,
                   "Numbers of the nodes that hold it, such as 1,2,3; by default "
                   "those with the fewest copies");
    op->add_flag("--move", keyspace.move,
                 "Move its keys that `default` holds; commands on them wait meanwhile");
    op->footer("Example: asterias keyspace create cart --copies 3");
    op = add("drop",
             "Drop a keyspace and return its prefix to `default`; refused while it holds keys",
             true, true);
    op->add_flag("--force", keyspace.force, "Drop it even if it holds keys; this deletes them");
    op->footer("Example: asterias keyspace drop cart");
    op = add("set", "Change the number of copies of a keyspace, or limit its size", true, true);
    op->add_option("--copies", keyspace.copies,
                   "Number of nodes that hold it, or auto for 3 as soon as there are three nodes")
        ->transform(CLI::IsMember({"auto", "1", "2", "3", "4", "5", "6", "7"}, CLI::ignore_case));
    op->add_option("--bytes-max", keyspace.bytes_max,
                   "Maximum size of its keys and values, such as 2GiB, or 0 for no limit; beyond "
                   "it, writes are refused");
    auto* evict = op->add_flag_callback(
        "--evict", [&keyspace] { keyspace.evict = true; },
        "Beyond the maximum, delete the keys that were used longest ago instead");
    op->add_flag_callback(
          "--no-evict", [&keyspace] { keyspace.evict = false; },
          "Beyond the maximum, refuse writes again")
        ->excludes(evict);
    op->footer("Example: asterias keyspace set cart --bytes-max 2GiB --evict");
}

void add_node(CLI::App& app, NodeOptions& node) {
    auto* command =
        app.add_subcommand("node", "List, drain, remove and move nodes while the cluster serves");
    command->require_subcommand(1);
    command->footer("To add a node, start it on an empty directory: asterias serve --join HOST");
    const auto add = [&](const std::string& name, const char* what, const char* example) {
        auto* op = command->add_subcommand(name, what);
        if (name != "list")
            op->add_option("number", node.node, "Number of the node")
                ->required()
                ->check(node_number());
        declare_http_door(*op, node.address);
        op->add_flag("--json", node.json, "Print JSON");
        op->callback([&node, name] { node.op = name; });
        op->footer("Example: asterias node " + name + example);
        return op;
    };
    add("list", "List the nodes, what they hold, and what the balancer is moving", "");
    for (auto* op : {add("drain", "Move all copies off a node; it stays in the cluster", " 3"),
                     add("remove", "Drain a node, up or dead, and remove it for good", " 3")}) {
        op->add_flag(
            "--force", node.force,
            "Do it even if keyspaces are left with fewer copies, or have to wait for a node");
        op->add_flag("--no-wait", node.no_wait, "Do not wait until the node is empty");
        op->add_option("--timeout", node.timeout_s,
                       "Seconds to wait, or 0 for no limit; the order continues after that")
            ->capture_default_str();
    }
    add("cancel", "Stop draining or removing a node, so that it takes copies again", " 3");
    auto* op =
        add("move", "Give a stopped node a new address, at which it then starts with its data",
            " 3 10.0.0.13");
    op->add_option("address", node.to, "HOST, or HOST:PEER_PORT if the port changes")->required();
    op->add_flag("--force", node.force, "Do it although the node is still up at its old address");
}

void add_cluster_config(CLI::App& command, ClusterConfigOptions& config) {
    const auto add = [&](const std::string& name, const char* what, const char* example) {
        auto* op = command.add_subcommand(name, what);
        if (name != "list") op->add_option("name", config.name, "Name of the setting")->required();
        if (name == "set") op->add_option("value", config.value, "Its value");
        declare_http_door(*op, config.address);
        op->add_flag("--json", config.json, "Print JSON");
        op->callback([&config, name] {
            config.op = name;
            if (const size_t at = config.name.find('='); at != name.npos && config.value.empty()) {
                config.value = config.name.substr(at + 1);
                config.name.resize(at);
            }
        });
        op->footer("Example: asterias config " + name + example);
    };
    add("set", "Store a setting for all nodes; a flag, variable or file of a node still wins",
        " replace-after 30min");
    add("unset", "Take a setting for all nodes back", " replace-after");
    add("list", "List the settings for all nodes, and the nodes that do not use them", "");
}

void add_upgrade(CLI::App& app, UpgradeOptions& upgrade) {
    auto* command = app.add_subcommand(
        "upgrade", "Show whether the formats of a new version are in use, and release them");
    const auto declare = [&upgrade](CLI::App& op) {
        declare_http_door(op, upgrade.address);
        op.add_flag("--json", upgrade.json, "Print JSON");
    };
    declare(*command);
    command->callback([&upgrade] {
        if (upgrade.op.empty()) upgrade.op = "show";
    });
    command->footer("Example: asterias upgrade");
    auto* op = command->add_subcommand(
        "finalize", "Use all formats of this version; an earlier version cannot be started then");
    declare(*op);
    op->callback([&upgrade] { upgrade.op = "finalize"; });
    op->footer("Example: asterias upgrade finalize");
}

void add_replica(CLI::App& app, ReplicaOptions& replica) {
    auto* command = app.add_subcommand(
        "replica", "Show and change which nodes hold a keyspace, while it serves");
    command->require_subcommand(1);
    const auto add = [&](const char* name, const char* what, bool keyspace) {
        auto* op = command->add_subcommand(name, what);
        declare_http_door(*op, replica.address, keyspace);
        op->add_option("--keyspace", replica.keyspace,
                       "Name of the keyspace: `default`, `system`, or another one")
            ->required(keyspace);
        op->add_flag("--json", replica.json, "Print JSON");
        op->callback([&replica, name] { replica.op = name; });
        if (!keyspace) return op;
        if (std::string_view(name) != "transfer")
            op->add_flag("--force", replica.force,
                         "Allow a change that leaves fewer copies than the keyspace should have, "
                         "or whose new node is not up");
        op->add_flag("--no-wait", replica.no_wait, "Do not wait until the change is complete");
        op->add_option("--timeout", replica.timeout_s,
                       "Seconds to wait; the change continues after that")
            ->capture_default_str();
        return op;
    };
    add("list", "List the copies of each keyspace, and how far each has caught up", false)
        ->footer("Example: asterias replica list --keyspace orders");
    auto* op = add("add", "Add a copy on another node; it votes when it has caught up", true);
    op->add_option("--node", replica.node, "Number of the node")->required()->check(node_number());
    op->add_flag("--witness", replica.witness, "Add a witness, which votes and holds no data");
    op->footer("Example: asterias replica add --keyspace orders --node 4");
    op = add("remove", "Remove the copy of a node", true);
    op->add_option("--node", replica.node, "Number of the node")->required()->check(node_number());
    op->footer("Example: asterias replica remove --keyspace orders --node 3");
    op = add("replace", "Move a copy from one node to another, in one step", true);
    op->add_option("--node", replica.node, "Number of the node that receives the copy")
        ->required()
        ->check(node_number());
    op->add_option("--from", replica.from, "Number of the node that gives up its copy")
        ->required()
        ->check(node_number());
    op->footer("Example: asterias replica replace --keyspace orders --from 3 --node 4");
    op = add("transfer", "Transfer the leadership to another node", true);
    op->add_option("--node", replica.node,
                   "Number of the new leader; by default, the best other node")
        ->check(node_number());
    op->footer("Example: asterias replica transfer --keyspace orders --node 2");
    command->footer(
        "A change is complete when it is committed. While a copy catches up, its progress is "
        "shown.\n"
        "Ctrl-C and --timeout end the waiting, not the change. To take back an add, use remove.\n"
        "\n"
        "These changes are refused with exit code 5, and the error says what to do instead:\n"
        "- a change that would leave no full copy, or no live majority\n"
        "- without --force: removing a live copy, if fewer remain than the keyspace began with\n"
        "  (a copy whose node is down can be removed without --force)\n"
        "- without --force: a new copy on a node that is not up\n"
        "\n"
        "Exit code 1: another change is under way.\n"
        "Exit code 4: list could not ask about some keyspaces.");
}

CLI::App* add_demo(CLI::App& app, DemoOptions& demo) {
    auto* command = app.add_subcommand(
        "demo", "Count the words of a text through all nodes while nodes are killed");
    auto* file =
        command->add_option("file,--text", demo.file,
                            "Text file, or CSV file with --column; by default, generated text");
    file->check(CLI::ExistingFile);
    command
        ->add_option("--column", demo.column,
                     "Column of a CSV file whose values are counted: its name in the first line, "
                     "or its number from 1 (then the first line is counted, too)")
        ->needs(file);
    command
        ->add_option("--nodes", demo.nodes, "Number of nodes of the cluster that the demo creates")
        ->capture_default_str()
        ->check(CLI::Range(1, 7));
    command->add_option("--clients", demo.clients, "Number of clients, spread over the nodes")
        ->capture_default_str()
        ->check(CLI::Range(1, 512));
    command->add_option("--chaos", demo.chaos, "Faults that the demo causes, see below")
        ->capture_default_str()
        ->check(
            CLI::IsMember(std::vector<std::string>(std::begin(kDemoChaos), std::end(kDemoChaos))));
    command->add_option("--seed", demo.seed, "Seed for the order of --chaos all")
        ->check([](const std::string& text) -> std::string {
            const bool digits = !text.empty() && text.size() <= 18 &&
                                text.find_first_not_of("0123456789") == std::string::npos;
            return digits ? "" : "takes a number, not '" + text + "'";
        });
    auto* data = command->add_option("--data", demo.data,
                                     "New directory for the data, which is kept; by default, a "
                                     "temporary one");
    command
        ->add_option_function<std::string>(
            "--loop",
            [&demo](const std::string& rounds) {
                demo.loop = rounds.empty() ? 0 : static_cast<uint32_t>(std::stoul(rounds));
            },
            "Repeat the demo, each time with a new cluster, until a round fails or Ctrl-C; a "
            "number limits the rounds")
        ->expected(0, 1)
        ->default_str("")
        ->check(loop_rounds())
        ->excludes(data);
    command->add_flag("--json", demo.json, "Print events as JSON, one per line");
    command->footer(
        "Faults that --chaos can cause:\n"
        "  leader     kill the leader with kill -9, and start it again 2 s later\n"
        "  follower   kill another node with kill -9\n"
        "  stop       stop the leader with SIGSTOP for 2 s; its connections stay open\n"
        "  all-nodes  kill all nodes at once with kill -9\n"
        "  all        each of these faults, in a random order that --seed determines\n"
        "  none       no faults\n"
        "The text is counted repeatedly until all faults are over, and at least 100,000 words.\n"
        "Exit code 0: every count is exact. 4: a count is wrong. 1: the demo could not finish.\n"
        "Example: asterias demo /usr/share/common-licenses/GPL-3 --chaos all");
    return command;
}

CLI::App* add_user(CLI::App& app, UserOptions& user) {
    auto* command = app.add_subcommand("user", "Users of the Redis port and the HTTP port");
    command->require_subcommand(1);
    auto* hash = command->add_subcommand(
        "hash",
        "Read a password from standard input, and print its line for [users] of the settings file");
    hash->add_option("--name", user.user,
                     "Name of the user; `default` is the user of AUTH with only a password")
        ->capture_default_str();
    hash->add_flag("--json", user.json, "Print JSON");
    hash->footer("Example: asterias user hash --name orders < secret >> node.toml");
    return command;
}

// The command that was being read when it went wrong.
const CLI::App& reached(const CLI::App& app) {
    const CLI::App* at = &app;
    while (!at->get_subcommands().empty())
        at = at->get_subcommands().front();
    return *at;
}

// A command line that is none: the exit code, or 0 if it only asked for help.
int refuse(const CLI::App& app, const CLI::ParseError& error, int argc, char** argv) {
    if (app.exit(error) == 0) return kDone;
    const CLI::App& at = reached(app);
    const auto left = at.remaining();
    const std::string hint = argc > 1 ? explain(at, left.empty() ? "" : left.front()) : "";
    std::fputs(hint.c_str(), stderr);
    for (int i = 1; i < argc; ++i)
        if (std::string_view(argv[i]) == "--json")
            std::printf("{\"error\":%s,\"exit_code\":%d}\n", json_string(error.what()).c_str(),
                        kUsage);
    return kUsage;
}

std::string footer() {
    std::string text = "Exit codes:\n";
    for (const ExitCode& each : exit_codes())
        text += "  " + std::to_string(each.code) + "  " + each.means + "\n";
    return text + "Begin with: asterias dev --nodes 3";
}

int run(int argc, char** argv) {
    CLI::App app{"Asterias: many machines, one computer."};
    app.set_version_flag("--version", version());
    app.require_subcommand(0, 1);  // none is told apart from an unknown one below
    app.footer(footer());

    InitOptions init;
    auto* init_command = add_init(app, init);
    ConfigOptions serve, config;
    auto* serve_command = add_serve(app, serve);
    auto* config_command = add_config(app, config);
    ClusterConfigOptions cluster_config;
    add_cluster_config(*config_command, cluster_config);
    CheckOptions check;
    auto* check_config_command = add_check_config(app, check);
    UserOptions user;
    auto* user_command = add_user(app, user);
    DevOptions dev;
    dev.program = argv[0];
    auto* dev_command = add_dev(app, dev);
    StatusOptions status;
    auto* status_command = add_status(app, status);
    WhyOptions why;
    auto* why_command = add_why(app, why);
    NodeOptions node;
    add_node(app, node);
    ReplicaOptions replica;
    add_replica(app, replica);
    KeyspaceOptions keyspace;
    add_keyspace(app, keyspace);
    UpgradeOptions upgrade;
    add_upgrade(app, upgrade);
    BackupOptions backup;
    declare_backups(app, backup);
    DemoOptions demo;
    add_demo(app, demo);
    UserCommands users;
    users.declare(app);
    // Only listed here: its options are the simulator's own.
    app.add_subcommand("sim", "Run simulated clusters under faults, and check their behaviour");
    const std::string sim = std::string(argv[0]) + " sim";
    if (argc > 1 && std::string_view(argv[1]) == "sim")
        return asterias::sim::run_command(argc - 1, argv + 1, sim);
    if (argc == 3 && std::string_view(argv[1]) == "help" && std::string_view(argv[2]) == "sim") {
        char help[] = "--help";
        char* asked[] = {argv[2], help, nullptr};
        return asterias::sim::run_command(2, asked, sim);
    }

    AccessOptions access;
    declare_login(app, access);
    try {
        app.parse(argc, argv);
    } catch (const CLI::ParseError& e) {
        return refuse(app, e, argc, argv);
    }
    if (app.get_subcommands().empty()) {
        std::fputs(("A subcommand is required.\n\n" + app.help()).c_str(), stderr);
        return kUsage;
    }
    if (init_command->parsed()) return run_init(init);
    if (serve_command->parsed()) return run_serve(serve);
    if (!node.op.empty()) return run_node(node);
    if (!cluster_config.op.empty()) return run_cluster_config(cluster_config);
    if (config_command->parsed()) return run_config(config);
    if (check_config_command->parsed()) return run_check_config(check.file, check.json);
    if (user_command->parsed()) return run_user_hash(user);
    if (dev_command->parsed()) return run_dev(dev);
    if (status_command->parsed()) return run_status(status);
    if (why_command->parsed()) return run_why(why);
    if (!replica.op.empty()) return run_replica(replica);
    if (const auto code = users.run(app)) return *code;
    if (!keyspace.op.empty()) return run_keyspace(keyspace);
    if (!upgrade.op.empty()) return run_upgrade(upgrade);
    if (!backup.op.empty()) return run_backups(backup);
    return run_demo(demo);
}

// Half an answer, as on a full disk, must not pass for a whole one. Whoever closed a pipe knows.
int told_whole(int code) {
    if (std::fflush(stdout) == 0 && !std::ferror(stdout)) return code;
    if (errno != EPIPE) std::fputs("asterias: standard output could not be written\n", stderr);
    return code == kDone ? kFailed : code;
}

}  // namespace
}  // namespace asterias::app

int main(int argc, char** argv) {
    asterias::app::escape_standard_streams();
    return asterias::app::told_whole(asterias::app::run(argc, argv));
}
