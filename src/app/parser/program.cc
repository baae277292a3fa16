#include "app/parser/program.h"

#include <cstdio>
#include <string_view>

#include <CLI/CLI.hpp>

#include "app/admin/secure/options.h"
#include "app/cli/commands.h"
#include "app/config/settings.h"
#include "app/parser/help.h"
#include "app/parser/parser.h"
#include "app/server/serve.h"
#include "sim/command.h"
#include "tool/demo/demo.h"
#include "tool/dev/dev.h"

namespace asterias::app {
namespace {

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
    command
        ->add_option("--shards", init.shards,
                     "Event loops of this node; by default one for each core")
        ->check(CLI::Range(1, 64));
    command->add_option(
        "--keyspace", init.keyspaces,
        "Create this keyspace in addition to `default`, for the keys NAME:... (repeatable)");
    auto* secure = command->add_flag(
        "--secure", init.secure,
        "Create a secured cluster, with a certificate authority (CA), join tokens, an "
        "administrator and a profile");
    const auto add = [&](const char* name, auto& value, const char* help) {
        command->add_option(name, value, help)->capture_default_str()->needs(secure);
    };
    init.token_ttl = kUsualTokenLifetime;
    add("--host", init.host, "Address of this machine, for the profile");
    add("--http-port", init.http_port, "HTTP port of this node, for the profile");
    add("--peer-port", init.peer_port,
        "Peer port of this node, for the join commands that are printed");
    add("--profile", init.profile,
        "File of the new profile; by default, ASTERIAS_PROFILE or ~/.config/asterias/profile");
    add("--token-ttl", init.token_ttl, "Time after which the join tokens expire");
    add("--ca-cert", init.ca_cert, kCaCertHelp);
    add("--ca-key", init.ca_key, kCaKeyHelp);
    command->add_flag("--json", init.json, "Print JSON");
    command->footer("Example: asterias init --secure --host 10.0.0.1 --nodes 3 --keyspace orders");
    return command;
}

// Every row of the table is a flag; what was said is kept as text.
void add_settings(CLI::App& command, ConfigOptions& options) {
    // Empty is a variable of somebody's script that was not set, and no wish for defaults.
    command.add_option("--config", options.file, "Settings file (TOML)")
        ->check([](const std::string& path) {
            return path.empty() ? "takes the path of a file, but the value is empty" : "";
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
        "Each flag is also a key of the file and an environment variable: --resp-port, "
        "resp-port,\n"
        "ASTERIAS_RESP_PORT. A flag overrides the environment, which overrides the file.\n"
        "Exit code 1: a later start may succeed (another process holds the directory or a "
        "port).\n"
        "Exit code 5: starting again does not help. The directory has no node yet (use init, or\n"
        "--join), or its data is damaged, outdated, or from another cluster.\n"
        "Example: asterias serve --data n2 --resp-port 6380 --http-port 8081 --peer-port 7401 "
        "--join 127.0.0.1:7400");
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

CLI::App* add_check_config(CLI::App& app, ConfigOptions& check) {
    auto* command = app.add_subcommand(
        "check-config", "Check whether serve would accept a settings file, and list all problems");
    command->add_option("file", check.file, "Settings file (TOML)")->required();
    command->add_option("--default-data", check.default_data,
                        "Data directory, unless the setting `data` names one; it is read to find "
                        "out whether the cluster is secured");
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
    for (const OptionalDoor& door : kOptionalDoors)
        command->add_option(door.flag(), dev.ports[door.name],
                            std::string(door.label) + " port of the first node, usually " +
                                std::to_string(door.usual_port) +
                                "; by default, the nodes have none");
    command->get_option("--sql-read-port")->needs("--sql-port");
    command->add_flag("--jobs", dev.jobs, "Let the nodes run the jobs of asterias run");
    command
        ->add_option("--jobs-paths", dev.jobs_paths,
                     "Folders of this machine that jobs may ask to read, separated by commas")
        ->needs("--jobs");
    command->add_flag("--all-ports", dev.all_ports,
                      "Also open the optional ports at their usual numbers, if those are free");
    command->add_option("--dashboard-port", dev.dashboard_port,
                        "Port of the dashboard; by default 8079, or a free one if that is taken");
    command->add_option("--keyspace", dev.keyspaces,
                        "Create this keyspace in addition to `default` (repeatable)");
    command->add_option(
        "--cache", dev.cache,
        "Cache of each node for data that is read from disk, such as 64MiB; by default, the "
        "nodes share a quarter of the memory that the process may use");
    command->add_option("--log-level", dev.log_level, "Lowest level that the nodes log")
        ->capture_default_str()
        ->check(CLI::IsMember({"debug", "info", "warn", "error"}));
    command->add_flag("--json", dev.json, "Print the start summary as JSON");
    command->footer("Example: asterias dev --nodes 3");
    return command;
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
            "Repeat the demo, each time with a new cluster, until a round fails or you press "
            "Ctrl-C; a number limits the rounds")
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

void add_user(Parser& parser) {
    auto& user = parser.options<UserOptions>();
    auto* command =
        &add_family(parser.app, "user", "Manage the users, roles and tokens of all ports");
    auto* hash = command->add_subcommand(
        "hash",
        "Read a password from standard input, and print its line for the table [users] of the "
        "settings file");
    hash->add_option("--name", user.user,
                     "Name of the user; `default` is the user of AUTH with only a password")
        ->capture_default_str();
    hash->add_flag("--json", user.json, "Print JSON");
    hash->footer("Example: asterias user hash --name orders < secret >> node.toml");
    auto* reset = command->add_subcommand(
        "reset",
        "Give an administrator a new password from standard input; run this on the machine of a "
        "node");
    reset->add_option("name", user.user, "Name of the user, who receives the role admin")
        ->required();
    reset->add_option("--data", user.data, "Data directory of the node, which must be running")
        ->capture_default_str();
    reset->add_flag("--json", user.json, "Print JSON");
    reset->footer("Example: sudo asterias user reset admin --data /var/lib/asterias");
    parser.on(*hash, [&] { return run_user_hash(user); });
    parser.on(*reset, [&] { return run_user_reset(user); });
}

}  // namespace

int run_program(int argc, char** argv) {
    CLI::App app{kWhatItIs, "asterias"};
    app.set_version_flag("--version", version());
    app.require_subcommand(0, 1);  // none is told apart from an unknown one below
    app.footer(exit_codes_text());

    Parser parser(app);
    const auto declare = [&]<typename Options>(CLI::App* (*add)(CLI::App&, Options&), auto run) {
        auto& options = parser.options<Options>();
        parser.on(*add(app, options), [&options, run] { return run(options); });
    };
    parser.options<DevOptions>().program = argv[0];
    declare(add_init, run_init);
    declare(add_serve, run_serve);
    declare(add_config, run_config);
    declare(add_check_config, run_check_config);
    add_user(parser);
    declare(add_dev, run_dev);
    for (const auto more : {declare_admin_commands, declare_backup_commands, declare_user_commands,
                            declare_help_commands, declare_call_commands, declare_job_commands,
                            declare_agent_commands, declare_sharing_commands, declare_file_commands,
                            declare_spark_commands, declare_sql_commands})
        more(parser);
    declare(add_demo, run_demo);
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

    finish_declarations(app, parser.options<AccessOptions>());
    const auto words = with_declared_names(app, {argv + 1, argv + argc});
    try {
        app.parse(std::vector(words.rbegin(), words.rend()));
    } catch (const CLI::ParseError& error) {
        return answer_unparsed(app, error, words);
    }
    if (parser.chosen) return parser.chosen();
    std::fputs(("A subcommand is required.\n\n" + overview()).c_str(), stderr);
    return kUsage;
}

}  // namespace asterias::app
