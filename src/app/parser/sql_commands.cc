// The command line of asterias sql.
#include <CLI/CLI.hpp>

#include "app/parser/parser.h"
#include "tool/sql/sql.h"

namespace asterias::app {
namespace {

CLI::App& add_sql_op(Parser& parser, CLI::App& top, const char* name, sql::Operation& operation,
                     const char* what, const char* footer) {
    auto& options = parser.options<sql::Options>();
    CLI::App& op = *top.add_subcommand(name, what)->footer(footer);
    op.add_option("name", options.name, "Name of the server or database")->required();
    parser.on(op, options, [&] { return sql::run(operation, options); });
    return op;
}

std::vector<CLI::Option*> add_sql_settings(Parser& parser, CLI::App& op) {
    auto& options = parser.options<sql::Options>();
    constexpr double kYear = 366 * 86'400;
    const auto add = [&](const char* flag, const char* setting, const CLI::Validator& range,
                         const char* help) {
        const auto take = [&, setting](const std::string& number) {
            options.settings[setting] = number.substr(0, number.find('.'));
        };
        const std::string_view name = setting;
        return op.add_option_function<std::string>(flag, take, help)
            ->transform(range.description(""))
            ->type_name(name.ends_with("bytes")     ? "SIZE"
                        : name.ends_with("seconds") ? "TIME"
                                                    : "N");
    };
    std::vector<std::string> counts;
    for (int count = 1; count <= sql::kServerCopiesMax; ++count)
        counts.push_back(std::to_string(count));
    return {add("--copies", "copies", CLI::IsMember(counts),
                "Number of replicas, on different nodes; by default 3, if there are enough nodes"),
            add("--memory", "memory_bytes", size_between("256MiB", "65536GiB"),
                "Memory of each replica; by default, 1GiB"),
            add("--disk", "disk_bytes", size_between("2GiB", "65536GiB"),
                "Disk space of each replica; by default, 100GiB"),
            add("--lag", "lag_seconds", seconds_from(1, 1800),
                "Lag at which a standby receives no more reads; by default, 5s"),
            add("--replace-after", "replace_seconds", seconds_from(1, kYear),
                "Time after which a replica on a failed node is rebuilt; by default, 5min"),
            add("--backup-every", "backup_seconds", seconds_from(60, kYear),
                "Time between base backups; by default, 1d"),
            add("--keep", "keep_seconds", seconds_from(1, 10 * kYear),
                "How far back a restore can go; by default, 7d")};
}

void declare_life(Parser& parser, CLI::App& top) {
    auto& options = parser.options<sql::Options>();
    CLI::App& create = add_sql_op(
        parser, top, "create", sql::create,
        "Create a server with a database, and print its connection string",
        "The nodes need --jobs, --etcd-port and --sql-port, and the packages postgresql, patroni\n"
        "and python3-etcd. The password is shown only once.\n"
        "Example: asterias sql create shop\n"
        "Example: asterias sql create blog --in shop");
    CLI::Option* in = create.add_option("--in", options.server,
                                        "Add a database and its role to this server instead");
    for (CLI::Option* setting : add_sql_settings(parser, create))
        setting->excludes(in);

    CLI::App& restore = add_sql_op(
        parser, top, "restore", sql::restore, "Create a new server from the backups of this server",
        "Example: asterias sql restore shop --at '2026-03-01 09:12:40' --as shop2");
    restore.add_option_function<std::string>(
        "--at", [&](const std::string& time) { options.at = time; },
        "Time of the last commit to restore; by default, all commits are restored");
    restore.add_option("--as", options.new_name,
                       "Name of the new server, if the old server is kept");
    add_sql_settings(parser, restore);

    CLI::App& set =
        add_sql_op(parser, top, "set", sql::change, "Change the settings of a server",
                   "Example: asterias sql set shop --keep 30d --parameter work_mem=16MB");
    add_sql_settings(parser, set);
    set.add_option("--parameter", options.arguments,
                   "Set a PostgreSQL parameter, or reset it if no value is given (repeatable)")
        ->type_name("NAME=VALUE")
        ->allow_extra_args(false);

    add_sql_op(
        parser, top, "restart", sql::restart,
        "Restart the replicas of a server, one after the other",
        "Run this after an upgrade, and after the cluster has received its first users or a new\n"
        "certificate authority.\n"
        "Example: asterias sql restart shop");

    CLI::App& drop = add_sql_op(parser, top, "drop", sql::drop,
                                "Delete a server, or one of its additional databases",
                                "Example: asterias sql drop shop --yes");
    drop.add_flag("-y,--yes", options.is_confirmed, "Confirm the deletion");
    drop.add_flag("--force", options.is_forced,
                  "Proceed even if the backups may lack the last commits");
    drop.add_flag("--with-backups", options.with_backups, "Delete the backups of the server, too");
}

void declare_use(Parser& parser, CLI::App& top) {
    auto& options = parser.options<sql::Options>();
    add_sql_op(parser, top, "list", sql::list,
               "Show the roles and the lag of all replicas, or one server with its backups",
               "Example: asterias sql list")
        .get_option("name")
        ->required(false);

    CLI::App& shell =
        add_sql_op(parser, top, "shell", sql::shell, "Run psql as the owner of a database",
                   "With --json, the command instead prints a connection string that is valid "
                   "for 12 hours.\n"
                   "Example: asterias sql shell shop -- -c 'select now()'");
    shell.add_option("arguments", options.arguments, "Arguments of psql, after --");
    shell.add_flag("--superuser", options.as_superuser, "Act as the superuser");

    add_sql_op(parser, top, "password", sql::reset_password,
               "Replace the password of a database, and print its connection string",
               "Example: asterias sql password shop");
    add_sql_op(parser, top, "switchover", sql::switch_over,
               "Make a synchronous standby the primary", "Example: asterias sql switchover shop");
    add_sql_op(parser, top, "backup", sql::back_up, "Store a base backup now",
               "Example: asterias sql backup shop");

    CLI::App& outbox =
        add_sql_op(parser, top, "outbox", sql::set_outbox,
                   "Create a table whose rows are delivered to a queue or topic exactly once",
                   "Example: asterias sql outbox shop --queue paid");
    outbox.add_option("--queue", options.queue, "Queue that receives the rows");
    outbox.add_option("--topic", options.topic, "Topic that receives the rows");
    outbox.add_flag("--off", options.turns_off,
                    "Stop the delivery, and leave the rows in the table");
    outbox.add_option("--table", options.table, "Name of the table")->capture_default_str();
}

}  // namespace

void declare_sql_commands(Parser& parser) {
    CLI::App& top = add_family(parser.app, "sql", "Run PostgreSQL, and keep it available");
    declare_life(parser, top);
    declare_use(parser, top);
}

}  // namespace asterias::app
