// The command line of asterias run, ps, logs, kill and cron.
#include <CLI/CLI.hpp>

#include "app/parser/parser.h"
#include "tool/job/commands.h"
#include "tool/sql/sql.h"

namespace asterias::app {
namespace {

// The directory of a job of PostgreSQL is a replica of its databases.
int run_guarded(const JobOptions& options) {
    if (options.erases && !options.is_forced && options.name.starts_with("sql/"))
        if (const int code =
                sql::run(sql::check_erasure,
                         {.access = options.access, .json = options.json, .name = options.name}))
            return code;
    return run_job_command(options);
}

CLI::App& add_job(Parser& parser, CLI::App& parent, const std::string& op, const char* what,
                  const std::string& footer) {
    auto* command = parent.add_subcommand(op.substr(op.find(' ') + 1), what)->footer(footer);
    parser.on(*command, run_guarded, op);
    return *command;
}

void declare_program(Parser& parser, CLI::App& op) {
    auto& options = parser.options<JobOptions>();
    job::Spec& spec = options.spec;
    op.add_option("command", spec.command, "The program and its arguments, after --")->required();
    op.add_option("--on", spec.demand.node, "Number of the only node that may run the job")
        ->check(CLI::Range(1, 4095));
    op.add_option("--memory", spec.demand.memory_bytes,
                  "Memory for all processes of one copy of the job, and for its files in /work "
                  "and /tmp")
        ->type_name("SIZE")
        ->default_str("256MiB")
        ->transform(size_between("8MiB", "65536GiB"));
    op.add_option("--processes", spec.processes,
                  "Maximum number of processes and threads of one copy")
        ->capture_default_str()
        ->check(CLI::Range(uint64_t{1}, job::kProcessesMax));
    op.add_flag("--network", spec.has_network, "Give the job access to the network of its node");
    const auto add_list = [&op](const char* name, auto& list, const char* type, const char* help) {
        op.add_option(name, list, help)->type_name(type)->allow_extra_args(false);
    };
    add_list("-e,--env", options.variables, "NAME=VALUE",
             "Set an environment variable (repeatable)");
    add_list("--secret", options.secrets, "NAME",
             "Pass an environment variable of this shell to the job (repeatable)");
    add_list("--input", options.inputs, "FILE",
             "Copy a local file into the job's working directory (repeatable)");
    add_list("--read", spec.demand.paths, "PATH",
             "Let the job read a path of its node that the setting jobs-paths allows (repeatable)");
    op.add_flag("--directory", spec.has_directory,
                "Give each copy the folder /data, which persists on the disk of its node");
    op.add_option("--disk", spec.disk_bytes, "Maximum size of /data; implies --directory")
        ->type_name("SIZE")
        ->default_str("100GiB")
        ->transform(size_between("1MiB", "1048576GiB"))
        ->each([&spec](const std::string&) { spec.has_directory = true; });
    op.add_option("--grace", options.grace_s, "Seconds between SIGTERM and SIGKILL")
        ->capture_default_str()
        ->transform(seconds_from(0, job::kGraceSecondsMax));
}

void declare_run(Parser& parser) {
    auto& options = parser.options<JobOptions>();
    CLI::App& run = add_job(
        parser, parser.app, "run", "Run a job in a sandbox, on a node that was started with --jobs",
        "The command prints the output of the job and returns its exit code. Ctrl-C stops the "
        "job.\n"
        "Example: asterias run --input report.py -- python3 report.py\n"
        "Example: asterias run --name web --copies 3 --restart --port -- sh -c 'exec python3 -m "
        "http.server $PORT'");
    job::Spec& spec = options.spec;
    run.add_option("--name", options.name, "Name of the job; by default, a name is generated");
    run.add_flag("-d,--detach", options.detaches,
                 "Print the name of the job, and do not wait for it");
    run.add_flag(
        "--restart", spec.demand.restarts,
        "Restart a copy when it exits, or when its node fails or is drained; implies --detach");
    auto* copies = run.add_option("--copies", spec.demand.copies, "Number of copies of the job")
                       ->capture_default_str()
                       ->check(CLI::Range(uint64_t{1}, job::kCopiesMax));
    run.add_flag("--apart", spec.demand.is_apart, "Never put two copies on one node");
    auto* port = run.add_flag_callback(
        "--port", [&spec] { spec.ports = 1; },
        "Give the job the network and a free port in PORT; once the job listens, it is "
        "registered as the service NAME");
    run.add_option("--ports", spec.ports, "Like --port, with further ports in PORT_2 and so on")
        ->check(CLI::Range(uint64_t{1}, job::kPortsMax))
        ->excludes(port);
    declare_program(parser, run);
    run.add_flag("--every-node", spec.demand.on_every_node, "Run one copy on each node with --jobs")
        ->excludes(copies)
        ->excludes("--on");
}

}  // namespace

void declare_job_commands(Parser& parser) {
    auto& options = parser.options<JobOptions>();
    declare_run(parser);
    const auto add_name = [&](CLI::App& op, const char* help) {
        return op.add_option("name", options.name, help);
    };
    const auto add_prefix = [&](CLI::App& op) {
        op.add_option("--prefix", options.prefix, "List only the names with this prefix");
    };
    CLI::App& ps = add_job(parser, parser.app, "ps",
                           "List the jobs and the free capacity of the nodes, or show one job",
                           "Example: asterias ps --all");
    add_name(ps, "Show the copies of this job");
    ps.add_flag("-a,--all", options.with_ended, "Also list the jobs that have ended");
    add_prefix(ps);
    CLI::App& logs = add_job(parser, parser.app, "logs", "Print the latest output of a job",
                             "Example: asterias logs web --follow");
    add_name(logs, "Name of the job")->required();
    logs.add_flag("-f,--follow", options.follows, "Continue until the job has ended");
    CLI::App& kill = add_job(parser, parser.app, "kill", "Stop a job, and wait until it has ended",
                             "Example: asterias kill web");
    add_name(kill, "Name of the job")->required();
    kill.add_flag("--now", options.is_at_once, "Kill the job at once, without a grace period");
    kill.add_flag("--erase", options.erases,
                  "Also delete the job's output, and its directories on all nodes; this works "
                  "for a job or cron entry that has ended, too");
    kill.add_flag("--force", options.is_forced,
                  "Also erase a replica of PostgreSQL while no other replica is the primary");

    CLI::App& cron = add_family(parser.app, "cron", "Start jobs on a schedule");
    CLI::App& entry = add_job(
        parser, cron, "cron add", "Start a job at most once for each tick of a schedule",
        "Example: asterias cron add report '30 2 * * mon-fri' --input report.sh -- sh report.sh");
    add_name(entry, "Name of the entry")->required();
    entry
        .add_option("schedule", options.schedule,
                    "Five fields as in crontab(5), in UTC; or @daily, @reboot, '@every 10s'")
        ->required();
    declare_program(parser, entry);
    add_prefix(add_job(parser, cron, "cron list",
                       "List the entries, with the ticks that they have missed",
                       "Example: asterias cron list"));
    add_name(add_job(parser, cron, "cron remove", "Remove an entry, and stop its current run",
                     "Example: asterias cron remove report"),
             "Name of the entry")
        ->required();
}

}  // namespace asterias::app
