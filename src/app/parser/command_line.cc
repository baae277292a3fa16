#include "app/parser/command_line.h"

#include <cmath>
#include <cstdio>

#include <CLI/CLI.hpp>

#include "app/config/nearest.h"
#include "app/config/settings.h"
#include "app/parser/tree.h"
#include "client/login.h"
#include "tool/etcd/import.h"
#include "tool/rabbitmq/import.h"

namespace asterias::app {
namespace {

constexpr const char* kProfileHelp =
    "File with the nodes, authority and user of a cluster, or none; by default, ASTERIAS_PROFILE "
    "or ~/.config/asterias/profile";

}  // namespace

// CLI::Range takes nan for a number in it.
CLI::Validator seconds_from(double least, double most) {
    return {[=](std::string& text) -> std::string {
                double value = -1;
                if (!CLI::detail::lexical_cast(text, value)) {
                    const auto millis = config::millis_of(text);
                    value = millis ? static_cast<double>(*millis) / 1000 : -1;
                }
                if (value >= least && value <= most) {
                    text = std::to_string(value);
                    return "";
                }
                char range[64];
                std::snprintf(range, sizeof range, "takes seconds from %g to %g, not '", least,
                              most);
                return range + text + "'";
            },
            "SECONDS"};
}

void declare_door(CLI::App& command, AccessOptions& access, bool nodes) {
    const char* const group = "Connection";
    if (nodes)
        command
            .add_option(
                "--node,--node-address", access.nodes,
                "HOST:PORT of a node (its Redis or HTTP port), or of several, separated by commas: "
                "if one is lost, the next one is asked")
            ->default_str("127.0.0.1:6379")
            ->group(group);
    command.add_option("--profile", access.profile, kProfileHelp)->group(group);
    command.add_option("--user", access.user, "Name of the user to log in as")
        ->capture_default_str()
        ->group(group);
    command
        .add_option(
            "--password-file", access.password_file,
            "File whose first line is the password; by default, ASTERIAS_PASSWORD is used, or "
            "you are asked on the terminal")
        ->group(group);
    command.add_flag("--tls", access.tls, "Use TLS; every other --tls option implies this")
        ->group(group);
    command
        .add_option(
            "--tls-ca", access.tls_ca,
            "Certificate authorities that the certificate of the node must come from (PEM file); "
            "by default, those of the system")
        ->group(group);
    command
        .add_option("--tls-name", access.tls_name,
                    "Name that the certificate must contain, instead of the address")
        ->group(group);
    command
        .add_flag(
            "--tls-no-verify", access.tls_no_verify,
            "Accept any certificate; an attacker in between can then read and change everything")
        ->group(group);
    command
        .add_option("--tls-cert", access.tls_cert, "Certificate to present to the node (PEM file)")
        ->group(group);
    command.add_option("--tls-key", access.tls_key, "Key of this certificate (PEM file)")
        ->group(group);
    for (CLI::Option* option : command.get_options())
        if (option->get_group() == group)
            option->each([&access, option](const std::string&) {
                access.names_user = access.names_user || option->check_lname("user");
                choose_login(access);
            });
}

void declare_http_door(CLI::App& command, std::string& address, bool numbers) {
    command
        .add_option(
            numbers ? "--node-address" : "--node,--node-address", address,
            "HOST:PORT of any node (its Redis or HTTP port), or of several, separated by commas: "
            "the first that answers is asked")
        ->default_str("127.0.0.1:8080 to 8086");
}

void declare_login(CLI::App& command, AccessOptions& access) {
    if (command.get_option_no_throw("--node-address") && !command.get_option_no_throw("--user"))
        declare_door(command, access, false);
    for (CLI::App* below : command.get_subcommands({}))
        declare_login(*below, access);
}

void UserCommands::declare(CLI::App& app) {
    declare_kv(app);
    declare_locks(app);
    declare_services(app);
    declare_queues(app);
    declare_topics(app);
    declare_transfers(app);
    declare_bench(app);
    declare_top(app);
    declare_profile(app);
    declare_lab(app);
    declare_words(app);
}

// The other operations of `lock` are rows of app/admin.
void UserCommands::declare_locks(CLI::App& app) {
    const auto add_run = [this](CLI::App& parent, const char* what, bool elects) {
        auto* op = parent.add_subcommand("run", what);
        op->add_option("name", lock_.name, elects ? "Name of the election" : "Name of the lock")
            ->required();
        op->add_option("command", lock_.command, "Program and its arguments, behind --")
            ->required();
        op->add_option("--ttl", lock_.ttl_s,
                       "Seconds after which the others take a silent holder for dead")
            ->capture_default_str()
            ->transform(seconds_from(1, 86400));
        op->add_flag("--json", lock_.json, "Print events as JSON on standard error, one per line");
        declare_door(*op, lock_.access);
        op->callback([this, elects] {
            asked_ = "lock";
            lock_.elects = elects;
        });
        return op;
    };
    auto* op = add_run(*app.get_subcommand("lock"),
                       "Wait for a lock, run a program, and end it if the lock is lost", false);
    op->add_option("--wait", lock_.wait_s, "Seconds to wait for the lock; by default, for ever")
        ->transform(seconds_from(0, 1e9));
    auto* shared =
        op->add_flag("--shared", lock_.shared, "Hold it together with other shared holders");
    op->add_option("--limit", lock_.limit, "Treat it as a semaphore with so many permits")
        ->check(CLI::Range(1, 10'000))
        ->excludes(shared);
    op->footer(
        "The program finds its fencing token in ASTERIAS_TOKEN, and the name in ASTERIAS_LOCK.\n"
        "The exit code is that of the program, or 4 if the lock was lost or not free in time.\n"
        "Example: asterias lock run jobs:nightly -- ./report.sh");
    auto* elect = app.add_subcommand("elect", "Keep one copy of a program running over machines");
    elect->require_subcommand(1);
    op = add_run(*elect, "Run a program while this process leads, and stand again after a loss",
                 true);
    op->add_option("--value", lock_.value,
                   "What ELECTION.LEADER tells of it, such as an address; by default, HOST:PID");
    op->footer(
        "Copies can overlap after a pause, so the program finds its token in ASTERIAS_TOKEN.\n"
        "If the program ends by itself, this command resigns and ends with its exit code.\n"
        "Example: asterias elect run scheduler --value 10.0.0.7:9000 -- ./scheduler");
}

namespace {

// An empty word is mostly a variable of the shell that is not set.
std::string refuse_empty(const std::string& word) {
    return word.empty() ? "must not be empty" : "";
}

void declare_registration(CLI::App& op, ServiceOptions& service) {
    op.add_option("address", service.target, "Numeric address and port, such as 10.0.0.7:8080")
        ->required();
    op.add_option("--id", service.id,
                  "ID of the instance; by default, it is made of name, address and port");
    op.add_option("--attribute", service.attributes, "NAME=VALUE, for --where and TXT (repeatable)")
        ->allow_extra_args(false);
    op.add_option("--weight", service.weight, "Its weight in SRV records; by default, 1");
    op.add_option("--ttl", service.ttl_s,
                  "Seconds after which the instance is removed, unless it is registered again")
        ->transform(seconds_from(0.1, 30 * 86400));
    const char* const group = "Health check";
    auto* tcp = op.add_flag("--tcp", service.tcp, "It is healthy while it accepts a connection")
                    ->group(group);
    op.add_option("--http", service.http_path,
                  "It is healthy while a GET of this path has a status of 200 to 299")
        ->check(refuse_empty)
        ->excludes(tcp)
        ->group(group);
    op.add_option("--check-port", service.check_port, "Port to check, if not that of the instance")
        ->group(group);
    op.add_option("--every", service.every_s, "Seconds between two checks; by default, 5")
        ->transform(seconds_from(0.1, 3600))
        ->group(group);
    op.add_option("--timeout", service.timeout_s, "Seconds that a check may take; by default, 2")
        ->transform(seconds_from(0.1, 60))
        ->group(group);
    op.add_option("--failures", service.failures,
                  "Failed checks in a row that make it unhealthy; by default, 1")
        ->group(group);
}

void declare_search(CLI::App& op, ServiceOptions& service) {
    auto* name = op.add_option("name", service.name, "Name of a service, or of a link to one");
    auto* under =
        op.add_option("--under", service.under, "This name and all names below it")->excludes(name);
    auto* id =
        op.add_option("--id", service.id, "The instance with this ID")->excludes(name, under);
    for (CLI::Option* option : {name, under, id})
        option->check(refuse_empty);
    op.add_option("--where", service.where,
                  "Conditions on attributes, such as 'role=web, zone in (a, b), mem>=8'");
    op.add_flag("--all", service.all, "Also instances that are not healthy");
}

}  // namespace

void UserCommands::declare_services(CLI::App& app) {
    auto* command = app.add_subcommand(
        "service", "Register, run and find services, and say how they are called");
    command->require_subcommand(1);
    const auto add = [&](const std::string& name, const char* what, const char* example) {
        auto* op = command->add_subcommand(name, what);
        if (name == "list" || name == "find" || name == "watch")
            op->add_flag("--stale", service_.stale,
                         "Take the copy of the node as it is, which needs no majority");
        else
            op->add_option("name", service_.name, "Name, such as shop/web")->required();
        op->add_flag("--json", service_.json, "Print JSON");
        op->footer("Example: asterias service " + name + example);
        declare_door(*op, service_.access);
        op->callback([this, name] {
            asked_ = "service";
            service_.op = name;
        });
        return op;
    };
    declare_registration(*add("register", "Add or replace an instance of a service",
                              " shop/web 10.0.0.7:8080 --attribute zone=a --http /health"),
                         service_);
    add("deregister", "Remove an instance", " shop/web web-1")
        ->add_option("instance", service_.id, "Its ID, or the ADDRESS:PORT that its ID was made of")
        ->required();
    add("link", "Make a name stand for another one, or point it elsewhere", " db pg/blue")
        ->add_option("target", service_.target, "The other name")
        ->required();
    add("unlink", "Remove a link", " db");
    add("list", "List the services and links", " --under shop")
        ->add_option("--under", service_.under, "Only this name and the names below it");
    declare_search(*add("find", "Print the healthy instances; exit code 4 if there is none",
                        " shop/web --where 'zone in (a, b)'"),
                   service_);
    auto* op =
        add("watch", "Print the healthy instances, and then each change of them", " shop/web");
    declare_search(*op, service_);
    op->add_option("--seconds", service_.seconds, "End after this time")
        ->transform(seconds_from(0, 1e9));
    op->add_option("--count", service_.count, "End after so many changes");
}

namespace {

// It leaves a whole number: a count, bytes, or the milliseconds of a time.
CLI::Validator port_number(PortArgument::Kind kind) {
    using enum PortArgument::Kind;
    return {[kind](std::string& text) -> std::string {
                std::optional<uint64_t> number;
                if (std::string time = text; kind == Time && seconds_from(0, 1e9)(time).empty())
                    number = static_cast<uint64_t>(std::llround(std::stod(time) * 1000));
                if (kind == Size ||
                    (kind == Number && text.find_first_not_of("0123456789") == text.npos))
                    number = config::bytes_of(text);
                if (!number)
                    return std::string(kind == Time   ? "takes a time such as 500ms, 30s or 2h"
                                       : kind == Size ? "takes a size such as 64MiB"
                                                      : "takes a whole number") +
                           ", not '" + text + "'";
                text = std::to_string(*number);
                return "";
            },
            ""};
}

void declare_port_argument(CLI::App& op, const PortArgument& argument, PortOptions& options) {
    using enum PortArgument::Kind;
    const char* const name = argument.name;
    if (argument.kind == Switch) {
        op.add_flag_callback(name, [&options, name] { options.given[name] = {}; }, argument.help);
        return;
    }
    CLI::Option* option =
        argument.kind == Texts
            ? op.add_option_function<std::vector<std::string>>(
                  name, [&options, name](const auto& all) { options.given[name] = all; },
                  argument.help)
            : op.add_option_function<std::string>(
                  name, [&options, name](const auto& one) { options.given[name] = {one}; },
                  argument.help);
    option->required(argument.is_positional() && argument.kind != Body);
    if (argument.kind == Texts && !argument.is_positional()) option->allow_extra_args(false);
    if (argument.kind >= Number)
        option->transform(port_number(argument.kind))
            ->type_name(argument.kind == Time   ? "TIME"
                        : argument.kind == Size ? "SIZE"
                                                : "N");
}

}  // namespace

void UserCommands::declare_queues(CLI::App& app) {
    auto* queue = app.add_subcommand("queue", "Put and take messages, and manage queues");
    std::map<std::string, CLI::App*> families{{"queue", queue->require_subcommand(1)}};
    for (const PortOperation& operation : queue_operations()) {
        const std::string command = operation.command,
                          family = command.substr(0, command.find('.'));
        if (!families.contains(family))
            families[family] =
                queue
                    ->add_subcommand(family, family == "vhost"
                                                 ? "Virtual hosts, which are separate sets of names"
                                                 : "Exchanges, which route messages to queues")
                    ->require_subcommand(1);
        auto* op =
            families[family]->add_subcommand(command.substr(family.size() + 1), operation.help);
        declare_operation(*op, "queue", operation, queue_arguments());
    }
}

void UserCommands::declare_topics(CLI::App& app) {
    auto* topic = app.add_subcommand("topic", "Append and read records, and manage topics");
    topic->require_subcommand(1);
    for (const PortOperation& operation : topic_operations()) {
        const std::string command = operation.command;
        auto* op = topic->add_subcommand(command.substr(command.find('.') + 1), operation.help);
        declare_operation(*op, "topic", operation, topic_arguments());
    }
}

void UserCommands::declare_operation(CLI::App& op, const char* family,
                                     const PortOperation& operation,
                                     std::span<const PortArgument> arguments) {
    for (const PortArgument& argument : arguments)
        if (argument.belongs_to(operation)) declare_port_argument(op, argument, port_);
    op.add_flag("--json", port_.json, "Print JSON");
    op.footer(operation.footer);
    declare_door(op, port_.access);
    op.callback([this, family, &operation] {
        asked_ = family;
        port_.operation = &operation;
    });
}

void UserCommands::declare_kv(CLI::App& app) {
    auto* command = app.add_subcommand("kv", "Read and write keys, through any node");
    command->require_subcommand(1);
    const auto add = [&](const char* name, const char* what) {
        auto* op = command->add_subcommand(name, what);
        op->add_flag("--json", kv_.json, "Print JSON, with base64 for bytes that are not UTF-8");
        declare_door(*op, kv_.access);
        op->callback([this, name] {
            asked_ = "kv";
            kv_.op = name;
        });
        return op;
    };
    auto* op = add("get", "Print the value of a key");
    op->add_option("key", kv_.key, "Key to read")->required();
    op->add_flag("--raw", kv_.raw, "Print only the bytes, without a newline at the end");
    op->footer("Exit code 4 if the key does not exist.\nExample: asterias kv get cart:7");
    op = add("put", "Set the value of a key");
    op->add_option("key", kv_.key, "Key to set")->required();
    auto* value = op->add_option("value", kv_.value, "New value");
    op->add_option("--file", kv_.file, "File that contains the value, or - for standard input")
        ->excludes(value);
    op->add_option("--ttl", kv_.ttl_s, "Seconds until the key is deleted")
        ->transform(seconds_from(0.001, 1e10));
    auto* absent =
        op->add_flag("--if-absent", kv_.if_absent, "Set the key only if it does not exist");
    op->add_flag("--if-present", kv_.if_present, "Set the key only if it exists")->excludes(absent);
    op->footer(
        "Exit code 4 if the condition was not met. Other users of this machine can see a value on "
        "the\ncommand line with ps.\nExample: asterias kv put cart:7 apples --ttl 60");
    // One only: CLI11 would take the key [a,b] for two, were it a list.
    op = add("del", "Delete a key, and print 1 if it existed, or else 0");
    op->add_option("key", kv_.key, "Key to delete")->required();
    op->footer("Example: asterias kv del cart:7");
    op = add("scan", "List the keys with a prefix, or all keys");
    op->add_option("prefix", kv_.key, "Prefix of the keys");
    op->add_flag("--values", kv_.values, "Print the values, too");
    op->add_option("--limit", kv_.limit, "Maximum number of keys")
        ->check(CLI::Range(1u, 1'000'000'000u));
    op->footer(
        "The list is no snapshot: a key that changes meanwhile is shown as before or after.\n"
        "Example: asterias kv scan cart: --values");
    op = add("watch", "Print the changes of a key, or of the keys with a prefix, until Ctrl-C");
    op->add_option("key", kv_.key, "Key to watch")->required();
    op->add_flag("--prefix", kv_.prefix,
                 "Watch all keys that begin with this text, at most 10,000");
    op->add_option("--interval", kv_.interval_ms,
                   "Milliseconds between two polls, until an upgrade is finalized")
        ->capture_default_str()
        ->check(CLI::Range(10u, 3'600'000u));
    op->add_option("--count", kv_.count, "Number of changes after which the command ends")
        ->check(CLI::Range(1u, 1'000'000'000u));
    op->add_option("--seconds", kv_.seconds, "Seconds after which the command ends")
        ->transform(seconds_from(0.001, 1e10));
    op->footer(
        "The command follows the feed. If it has missed changes, it reads the keys again and\n"
        "prints the differences. --json prints one object per line.\n"
        "Example: asterias kv watch cart: --prefix");
}

void declare_link(CLI::App& command, TransferOptions& options) {
    command
        .add_option("--timeout", options.timeout_s,
                    "Seconds to keep trying while the cluster does not serve")
        ->capture_default_str()
        ->transform(seconds_from(0, 1e6));
    declare_door(command, options.access);
}

void declare_source(CLI::App& command, SourceOptions& source) {
    const char* const group = "Server that runs";
    AccessOptions& access = source.access;
    command
        .add_flag("--follow", source.follows,
                  "Make the cluster equal to Redis, and apply its writes until Ctrl-C or SIGTERM; "
                  "a restart resumes")
        ->group(group);
    const auto add = [&](const char* name, std::string& value, const char* help) {
        command.add_option(name, value, help)->group(group);
    };
    add("--source-password-file", access.password_file,
        "File whose first line is the password of the source; by default, "
        "ASTERIAS_SOURCE_PASSWORD is used");
    add("--source-tls-ca", access.tls_ca, "As --tls-ca, for the source");
    add("--source-tls-name", access.tls_name, "As --tls-name, for the source");
    add("--source-tls-cert", access.tls_cert, "As --tls-cert, for the source");
    add("--source-tls-key", access.tls_key, "As --tls-key, for the source");
    command
        .add_flag("--source-tls-no-verify", access.tls_no_verify,
                  "As --tls-no-verify, for the source")
        ->group(group);
}

void UserCommands::declare_transfers(CLI::App& app) {
    const auto add = [&](const char* name, const char* what) {
        auto* command = app.add_subcommand(name, what);
        command->add_option("file", transfer_.file, "RDB file")
            ->required()
            ->check([](const std::string& path) {
                return path.empty() || path == "-"
                           ? "takes the path of a file; a pipe cannot be used"
                           : "";
            });
        command->add_flag(
            "--resume", transfer_.resume,
            "Continue an interrupted run, if there is one, instead of starting again");
        command->add_flag("--json", transfer_.json, "Print JSON");
        declare_link(*command, transfer_);
        command->callback([this, name] { asked_ = name; });
        return command;
    };
    auto* command = add(
        "import", "Copy the keys of a Redis, Valkey, RDB file or etcd, or RabbitMQ's definitions");
    command->get_option("file")->description(
        "RDB file, RabbitMQ's definitions.json, or a server that runs: redis://[USER@]HOST[:PORT] "
        "or etcd://[USER@]HOST[:PORT]; rediss:// and etcds:// use TLS");
    declare_source(*command, source_);
    command->add_flag("--replace", transfer_.replace,
                      "Overwrite keys that exist; by default, they are kept. With --follow, "
                      "delete all keys of the cluster first");
    command->add_flag("--strict", transfer_.strict,
                      "Write nothing unless everything in the file can be imported");
    command
        ->add_option("--vhost", vhost_,
                     "Virtual host for RabbitMQ's export of a single one; by default, the one "
                     "that the file names, or /")
        ->check(refuse_empty);
    command->footer(
        "Exit code 2: the file is damaged or truncated, and nothing was written.\n"
        "Exit code 4: the listed keys or definitions were not imported, and all others were.\n"
        "With --follow: it was stopped before it had caught up.\n"
        "Exit code 5: --strict has found such keys, or the cluster refuses to write.\n"
        "Example: asterias import dump.rdb --node 10.0.0.1:6379,10.0.0.2:6379\n"
        "Example: asterias import redis://10.0.0.9:6379 --follow\n"
        "Example: asterias import etcd://10.0.0.9:2379\n"
        "Example: asterias import definitions.json");
    command = add("export", "Write all keys of the cluster into an RDB file, while it serves");
    command->add_flag("--replace", transfer_.replace,
                      "If the file exists, replace it when the new one is complete");
    command
        ->add_option("--field-deadlines", transfer_.field_deadlines,
                     "If fields of hashes have deadlines: write them for Redis 7.4, or for "
                     "Valkey 9, or drop the deadlines for older servers")
        ->capture_default_str()
        ->transform(CLI::IsMember({"redis", "valkey", "drop"}, CLI::ignore_case));
    command->footer(
        "The file is not a snapshot: each key is read at a moment of its own.\n"
        "Exit code 4: the file is written, but the listed keys kept changing meanwhile.\n"
        "Example: asterias export backup.rdb");
}

void UserCommands::declare_bench(CLI::App& app) {
    auto* command = app.add_subcommand(
        "bench", "Put load on the Redis ports, and measure its rate and latency");
    command->add_option("mode", bench_.mode, "Operations to send")
        ->capture_default_str()
        ->check(CLI::IsMember({"set", "get", "mixed"}));
    command
        ->add_option("--connections", bench_.connections,
                     "Number of connections, spread evenly over the nodes")
        ->capture_default_str()
        ->check(CLI::Range(1u, 10'000u));
    command->add_option("--pipeline", bench_.pipeline, "Outstanding operations of each connection")
        ->capture_default_str()
        ->check(CLI::Range(1u, 10'000u));
    command->add_option("--seconds", bench_.seconds, "Seconds to measure, after the warm-up")
        ->capture_default_str()
        ->transform(seconds_from(0.1, 1e6));
    command
        ->add_option("--warmup", bench_.warmup_seconds, "Seconds of warm-up, which are not counted")
        ->capture_default_str()
        ->transform(seconds_from(0.0, 1e6));
    command->add_option("--value-bytes", bench_.value_bytes, "Size of a value in bytes")
        ->capture_default_str()
        ->check(CLI::Range(1u, 16u * 1024 * 1024));
    command->add_option("--keys", bench_.keys, "Number of different keys, all equally likely")
        ->capture_default_str()
        ->check(CLI::Range(1u, 100'000'000u));
    command
        ->add_option("--prefix", bench_.prefix, "Prefix of the keys: PREFIX:000000000000 and so on")
        ->capture_default_str();
    command->add_option("--seed", bench_.seed, "Seed for the random choice of keys")
        ->capture_default_str();
    command->add_flag("--keep", bench_.keep,
                      "Keep the keys; by default, they are deleted at the end");
    command->add_flag("--json", bench_.json, "Print JSON");
    declare_door(*command, bench_.access);
    command->footer(
        "The load is a closed loop: a connection sends its next operation when it has received a "
        "reply.\nSo a standstill shows in the longest gap and the maximum, but hardly in the "
        "percentiles. mixed is\nhalf set, half get; get and mixed write the keys first. If nodes "
        "run on this machine, the load\ntakes processor time from them. Exit code 4 if operations "
        "failed.\nExample: asterias bench mixed --connections 64 --node "
        "127.0.0.1:6379,127.0.0.1:6380,127.0.0.1:6381");
}

void UserCommands::declare_top(CLI::App& app) {
    auto* command = app.add_subcommand(
        "top", "Show nodes, groups, leaders, rates, latency and gaps live; press q to quit");
    declare_http_door(*command, top_.address);
    command->add_option("--interval", top_.interval_ms, "Milliseconds between two updates")
        ->capture_default_str()
        ->check(CLI::Range(100u, 3'600'000u));
    command->add_flag("--once", top_.once, "Print one update after the first interval, and exit");
    command->add_flag("--json", top_.json, "Print JSON, one object per line");
    declare_door(*command, top_.access, false);
    command->footer(
        "Rates and syncs come from the counters of the nodes, over the interval. The command "
        "measures\nlatency and gap itself: through the Redis port of each node, it reads a key of "
        "the keyspace\n`default` ten times a second (linearizable reads). Without a terminal, it "
        "prints one update per\ninterval.\nExample: asterias top --node 127.0.0.1:8081");
    command->callback([this] { asked_ = "top"; });
    app.get_subcommand("bench")->callback([this] { asked_ = "bench"; });
}

void UserCommands::declare_profile(CLI::App& app) {
    auto* command = app.add_subcommand(
        "profile", "Show or make the file with which all commands find and enter a cluster");
    command->require_subcommand(1);
    const auto add = [&](const char* name, const char* what, const char* footer) {
        auto* op = command->add_subcommand(name, what)->footer(footer);
        op->add_flag("--json", profile_.json, "Print JSON");
        op->callback([this, name] {
            asked_ = "profile";
            profile_.op = name;
        });
        return op;
    };
    for (auto* op : {add("show", "Show the nodes and the user of the profile",
                         "Exit code 4 if there is no profile.\nExample: asterias profile show"),
                     add("authority", "Print the certificate that clients have to trust",
                         "Example: asterias profile authority > ca.crt"),
                     add("password", "Print the password of the profile",
                         "Example: export REDISCLI_AUTH=$(asterias profile password)")})
        op->add_option("--profile", profile_.access.profile, kProfileHelp);
    auto* save =
        add("save", "Log in with these options, and keep them in a new profile",
            "Example: asterias profile save --node 10.0.0.1:6379 --tls-ca ca.crt --user ann");
    declare_door(*save, profile_.access);
    save->get_option("--node")->required()->default_str("");
}

void UserCommands::declare_lab(CLI::App& app) {
    auto* command = app.add_subcommand(
        "lab", "Run a protocol of the textbook in the simulator, and measure it");
    auto* name = command->add_option("name", lab_.name,
                                     "Name of the experiment; by default, all are listed");
    command->add_option("file", lab_.file, "For calm: Redis commands, or - for standard input");
    command->add_option("--members", lab_.members, "Number of members")
        ->type_name("N")
        ->needs(name);
    command
        ->add_option("--faults", lab_.faults,
                     "crash, cut, churn, loss, duplicate, reorder, all or none, separated by "
                     "commas; each can have a share, as in crash=30%")
        ->allow_extra_args(false)
        ->needs(name);
    command->add_option("--quorum", lab_.quorum, "Copies, reads and writes of the ring (3,2,2)")
        ->type_name("N,R,W")
        ->needs(name);
    command->add_option("--seed", lab_.seed, "The same seed gives the same run (1)")
        ->type_name("N")
        ->needs(name);
    command->add_option("--view", lab_.view, "Write a page that replays the run")
        ->type_name("FILE.html")
        ->needs(name);
    command->add_flag("--json", lab_.json, "Print JSON");
    command->footer(
        "Exit code 4 if a protocol breaks a rule that it promises under these faults.\n"
        "Examples:\n  asterias lab compare\n  asterias lab 2pc --faults crash --view run.html\n"
        "  asterias lab chord --members 10000 --faults crash=30%,loss");
    command->callback([this] { asked_ = "lab"; });
}

void UserCommands::declare_words(CLI::App& app) {
    auto* map = app.add_subcommand(
        "map",
        "List the concepts of distributed systems: what exists here, and how to see it live");
    map->add_option("words", map_.words, "Number of a row, or words that it contains");
    map->add_flag("--all", map_.all,
                  "Include what does not exist yet, with what is expected of it");
    map->add_flag("--json", map_.json, "Print all rows as JSON");
    map->footer("Example: asterias map raft");
    map->callback([this] { asked_ = "map"; });
    auto* completion =
        app.add_subcommand("completion", "Print the script that completes commands in a shell");
    completion->add_option("shell", shell_, "Name of the shell")
        ->required()
        ->check(CLI::IsMember({"bash", "zsh", "fish"}));
    completion->footer("Example: source <(asterias completion bash)");
    completion->callback([this] { asked_ = "completion"; });
    auto* help = app.add_subcommand("help", "Show help for a command, or print the manual page");
    help->add_option("command", help_.words, "Name of the command; by default, all are listed");
    auto* man = help->add_flag("--man", help_.man, "Print the manual page, for man(1)");
    help->add_flag("--json", help_.json,
                   "Print all commands, their options and the exit codes as JSON")
        ->excludes(man);
    help->footer("Example: asterias help --man | man -l -");
    help->callback([this] { asked_ = "help"; });
}

int UserCommands::run_help(const CLI::App& app) const {
    if (help_.man || help_.json) {
        const CommandWord tree = tree_of(app);
        std::fputs((help_.man ? manual_of(tree, version()) : json_of(tree)).c_str(), stdout);
        return kDone;
    }
    const CLI::App* at = &app;
    constexpr auto normal = CLI::AppFormatMode::Normal;
    std::string before;
    for (const auto& word : help_.words) {
        const auto below =
            at->get_subcommands([&](const CLI::App* each) { return each->get_name() == word; });
        if (below.empty()) {
            std::fprintf(stderr, "asterias help: there is no command '%s'\n%s", word.c_str(),
                         explain(*at, word).c_str());
            return kUsage;
        }
        before += (before.empty() ? "" : " ") + at->get_name();
        at = below.front();
    }
    // The root delegates to the command that was parsed, which is this one.
    const auto text =
        at == &app ? app.get_formatter()->make_help(at, app.get_name(), normal) : at->help(before);
    std::fputs(text.c_str(), stdout);
    return kDone;
}

std::optional<int> UserCommands::run(const CLI::App& app) const {
    if (asked_ == "kv") return run_kv(kv_);
    if (asked_ == "service") return run_service(service_);
    if (asked_ == "queue") return run_queue(port_);
    if (asked_ == "topic") return run_topic(port_);
    if (asked_ == "lock") return run_under_lock(lock_);
    if (asked_ == "import" && !source_.follows && is_json_file(transfer_.file))
        return run_import_from_rabbitmq(transfer_, vhost_);
    if (asked_ == "import" && !vhost_.empty())
        return Caller{"import", "--node", transfer_.json}.fail(
            kUsage, "--vhost needs a file with the definitions of RabbitMQ, which is JSON");
    if (asked_ == "import" && is_etcd_url(transfer_.file))
        return run_import_from_etcd(transfer_, source_.access, source_.follows);
    if (asked_ == "import" && transfer_.file.starts_with("http") && transfer_.file.contains("://"))
        return Caller{"import", "--node", transfer_.json}.fail(
            kUsage, "the address of an etcd begins with etcd://, or with etcds:// for TLS");
    if (asked_ == "import" && (source_.follows || is_redis_url(transfer_.file)))
        return run_import_from_redis(transfer_, source_);
    if (asked_ == "import") return run_import(transfer_);
    if (asked_ == "export") return run_export(transfer_);
    if (asked_ == "bench") return run_bench(bench_);
    if (asked_ == "top") return run_top(top_);
    if (asked_ == "profile") return run_profile(profile_);
    if (asked_ == "lab") return run_lab(lab_);
    if (asked_ == "map") return run_map(map_);
    if (asked_ == "help") return run_help(app);
    if (asked_ != "completion") return std::nullopt;
    std::fputs(completion_of(tree_of(app), shell_).c_str(), stdout);
    return kDone;
}

std::string explain(const CLI::App& app, const std::string& word) {
    std::vector<std::string> names;
    const bool option = word.starts_with('-');
    if (option)
        for (const auto* each : app.get_options())
            for (const auto& name : each->get_lnames())
                names.push_back("--" + name);
    else
        for (const auto* each : app.get_subcommands(nullptr))
            names.push_back(each->get_name());
    const std::string_view meant =
        config::nearest_of(word.substr(0, word.find('=')), {names.begin(), names.end()});
    std::string text;
    if (const auto instead = config::instead_of(word.substr(0, word.find('=')));
        option && !instead.empty())
        text = "There is no " + word + ": " + std::string(instead) + "\n";
    else if (!meant.empty())
        text = "Did you mean " + std::string(meant) + "?\n";
    if (option || names.empty()) return text;
    text += "The subcommands are:";
    for (const auto& name : names)
        text += " " + name;
    return text + "\n";
}

}  // namespace asterias::app
