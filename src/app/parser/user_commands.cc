// The command line of kv, lock run, elect, service, queue, topic, import, export, bench, top,
// profile, lab and map.
#include <cmath>

#include <CLI/CLI.hpp>

#include "app/cli/commands.h"
#include "app/lab/lab.h"
#include "app/queue/operations.h"
#include "app/topic/operations.h"
#include "app/config/settings.h"
#include "app/parser/parser.h"
#include "tool/bench/bench.h"
#include "tool/etcd/import.h"
#include "tool/follow/follow.h"
#include "tool/rabbitmq/import.h"
#include "tool/transfer/transfer.h"

namespace asterias::app {
namespace {

// The other operations of `lock` are rows of app/admin.
void declare_locks(Parser& parser) {
    auto& lock = parser.options<LockRunOptions>();
    const auto add_run = [&](CLI::App& parent, const char* what, bool elects) {
        auto* op = parent.add_subcommand("run", what);
        op->add_option("name", lock.name, elects ? "Name of the election" : "Name of the lock")
            ->required();
        op->add_option("command", lock.command, "Program and its arguments, after --")->required();
        op->add_option("--ttl", lock.ttl_s,
                       "Seconds without contact after which the holder is considered dead")
            ->capture_default_str()
            ->transform(seconds_from(1, 86400));
        op->add_flag("--json", lock.json, "Print events as JSON on standard error, one per line");
        declare_door(*op, lock.access);
        parser.on(*op, [&, elects] {
            lock.elects = elects;
            return run_under_lock(lock);
        });
        return op;
    };
    auto* op =
        add_run(*parser.app.get_subcommand("lock"),
                "Wait for a lock, run a program, and stop the program if the lock is lost", false);
    op->add_option("--wait", lock.wait_s,
                   "Seconds to wait for the lock; by default, there is no limit")
        ->transform(seconds_from(0, 1e9));
    auto* shared =
        op->add_flag("--shared", lock.shared, "Hold the lock together with other shared holders");
    op->add_option("--limit", lock.limit, "Use the lock as a semaphore with this number of permits")
        ->check(CLI::Range(1, 10'000))
        ->excludes(shared);
    op->footer(
        "The program finds its fencing token in ASTERIAS_TOKEN, and the name in ASTERIAS_LOCK.\n"
        "The exit code is that of the program, or 4 if the lock was lost or not acquired in "
        "time.\n"
        "Example: asterias lock run jobs:nightly -- ./report.sh");
    auto* elect = &add_family(parser.app, "elect",
                              "Keep one copy of a program running across several machines");
    op = add_run(*elect,
                 "Run a program while this process is the leader, and campaign again if "
                 "it loses the leadership",
                 true);
    op->add_option("--value", lock.value,
                   "Value that ELECTION.LEADER reports for this process, such as an address; by "
                   "default, HOST:PID");
    op->footer(
        "Copies can overlap after a pause, so the program receives a fencing token in "
        "ASTERIAS_TOKEN.\n"
        "If the program exits, this command resigns and returns the program's exit code.\n"
        "Example: asterias elect run scheduler --value 10.0.0.7:9000 -- ./scheduler");
}

void declare_registration(CLI::App& op, ServiceOptions& service) {
    op.add_option("address", service.target, "Numeric address and port, such as 10.0.0.7:8080")
        ->required();
    op.add_option("--id", service.id,
                  "ID of the instance; by default, it is derived from name, address and port");
    op.add_option("--attribute", service.attributes,
                  "Attribute as NAME=VALUE, for --where and DNS TXT records (repeatable)")
        ->allow_extra_args(false);
    op.add_option("--weight", service.weight,
                  "Weight of the instance in SRV records; by default, 1");
    op.add_option("--ttl", service.ttl_s,
                  "Seconds after which the instance is removed, unless it is registered again")
        ->transform(seconds_from(0.1, 30 * 86400));
    const char* const group = "Health check";
    auto* tcp = op.add_flag("--tcp", service.tcp,
                            "Check the health of the instance by opening a TCP connection")
                    ->group(group);
    op.add_option("--http", service.http_path,
                  "Check the health of the instance by a GET of this path, which must return a "
                  "status from 200 to 299")
        ->check(not_empty)
        ->excludes(tcp)
        ->group(group);
    op.add_option("--check-port", service.check_port,
                  "Port to check; by default, the port of the instance")
        ->group(group);
    op.add_option("--every", service.every_s, "Seconds between two checks; by default, 5")
        ->transform(seconds_from(0.1, 3600))
        ->group(group);
    op.add_option("--timeout", service.timeout_s, "Seconds that a check may take; by default, 2")
        ->transform(seconds_from(0.1, 60))
        ->group(group);
    op.add_option("--failures", service.failures,
                  "Failed checks in a row that make the instance unhealthy; by default, 1")
        ->group(group);
}

void declare_search(CLI::App& op, ServiceOptions& service) {
    auto* name =
        op.add_option("name", service.name, "Name of a service, or of a link to a service");
    auto* under = op.add_option("--under", service.under, "Select this name and all names below it")
                      ->excludes(name);
    auto* id = op.add_option("--id", service.id, "Select the instance with this ID")
                   ->excludes(name, under);
    for (CLI::Option* option : {name, under, id})
        option->check(not_empty);
    op.add_option("--where", service.where,
                  "Conditions on attributes, such as 'role=web, zone in (a, b), mem>=8'");
    op.add_flag("--all", service.all, "Include instances that are not healthy");
}

void declare_services(Parser& parser) {
    auto& service = parser.options<ServiceOptions>();
    auto* command =
        &add_family(parser.app, "service",
                    "Register, run and find services, and configure how they are called");
    const auto add = [&](const std::string& name, const char* what, const char* example) {
        auto* op = command->add_subcommand(name, what);
        if (name == "list" || name == "find" || name == "watch")
            op->add_flag("--stale", service.stale,
                         "Read the node's own replica, which may be stale but needs no majority");
        else
            op->add_option("name", service.name, "Name, such as shop/web")->required();
        op->footer("Example: asterias service " + name + example);
        parser.on(*op, run_service, name);
        return op;
    };
    declare_registration(*add("register", "Add or replace an instance of a service",
                              " shop/web 10.0.0.7:8080 --attribute zone=a --http /health"),
                         service);
    add("deregister", "Remove an instance", " shop/web web-1")
        ->add_option("instance", service.id,
                     "ID of the instance, or the ADDRESS:PORT from which the ID was derived")
        ->required();
    add("link", "Create an alias for a service name, or change its target", " db pg/blue")
        ->add_option("target", service.target, "Name to which the link points")
        ->required();
    add("unlink", "Remove a link", " db");
    add("list", "List the services and links", " --under shop")
        ->add_option("--under", service.under, "Only this name and the names below it");
    declare_search(*add("find", "Print the healthy instances; exit code 4 if there is none",
                        " shop/web --where 'zone in (a, b)'"),
                   service);
    auto* op = add("watch", "Print the healthy instances, and then each change", " shop/web");
    declare_search(*op, service);
    op->add_option("--seconds", service.seconds, "Stop after this time")
        ->transform(seconds_from(0, 1e9));
    op->add_option("--count,--limit", service.count, "Stop after this number of changes");
}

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
    const std::string name = argument.name;
    const std::string names = name == "--count"    ? "--count,--limit"
                              : name == "--follow" ? "-f,--follow"
                                                   : name;
    if (argument.kind == Switch) {
        op.add_flag_callback(names, [&options, name] { options.given[name] = {}; }, argument.help);
        return;
    }
    CLI::Option* option =
        argument.kind == Texts
            ? op.add_option_function<std::vector<std::string>>(
                  names, [&options, name](const auto& all) { options.given[name] = all; },
                  argument.help)
            : op.add_option_function<std::string>(
                  names, [&options, name](const auto& one) { options.given[name] = {one}; },
                  argument.help);
    option->required(argument.is_positional() && argument.kind != Body);
    if (argument.kind == Texts && !argument.is_positional()) option->allow_extra_args(false);
    if (argument.kind >= Number)
        option->transform(port_number(argument.kind))
            ->type_name(argument.kind == Time   ? "TIME"
                        : argument.kind == Size ? "SIZE"
                                                : "N");
}

void add_port_op(Parser& parser, CLI::App& op, int (*run)(const PortOptions&),
                 const PortOperation& operation, std::span<const PortArgument> arguments) {
    auto& options = parser.options<PortOptions>();
    for (const PortArgument& argument : arguments)
        if (argument.belongs_to(operation)) declare_port_argument(op, argument, options);
    op.footer(operation.footer);
    parser.on(op, options, [&, run] {
        options.operation = &operation;
        return run(options);
    });
}

void declare_queues(Parser& parser) {
    CLI::App& queue = add_family(parser.app, "queue", "Put and take messages, and manage queues");
    std::map<std::string, CLI::App*> families{{"queue", &queue}};
    for (const PortOperation& operation : queue_operations()) {
        const std::string command = operation.command,
                          family = command.substr(0, command.find('.'));
        if (!families.contains(family))
            families[family] = &add_family(
                queue, family,
                family == "vhost" ? "Manage virtual hosts, which are separate sets of names"
                                  : "Manage exchanges, which route messages to queues");
        auto* op =
            families[family]->add_subcommand(command.substr(family.size() + 1), operation.help);
        add_port_op(parser, *op, run_queue, operation, queue_arguments());
    }
}

void declare_topics(Parser& parser) {
    auto* topic = &add_family(parser.app, "topic", "Append and read records, and manage topics");
    for (const PortOperation& operation : topic_operations()) {
        const std::string command = operation.command;
        auto* op = topic->add_subcommand(command.substr(command.find('.') + 1), operation.help);
        add_port_op(parser, *op, run_topic, operation, topic_arguments());
    }
}

void declare_kv(Parser& parser) {
    auto& kv = parser.options<KvOptions>();
    auto* command = &add_family(parser.app, "kv", "Read and write keys, through any node");
    const auto add = [&](const char* name, const char* what) {
        auto* op = command->add_subcommand(name, what);
        parser.on(*op, run_kv, name);
        op->get_option("--json")->description(
            "Print JSON, with base64 for bytes that are not UTF-8");
        return op;
    };
    auto* op = add("get", "Print the value of a key");
    op->add_option("key", kv.key, "Key to read")->required();
    op->add_flag("--raw", kv.raw, "Print only the bytes, without a newline at the end");
    op->footer("Exit code 4 if the key does not exist.\nExample: asterias kv get cart:7");
    op = add("put", "Set the value of a key");
    op->add_option("key", kv.key, "Key to set")->required();
    auto* value = op->add_option("value", kv.value, "New value");
    op->add_option("--file", kv.file, "File that contains the value, or - for standard input")
        ->excludes(value);
    op->add_option("--ttl", kv.ttl_s, "Seconds until the key is deleted")
        ->transform(seconds_from(0.001, 1e10));
    auto* absent =
        op->add_flag("--if-absent", kv.if_absent, "Set the key only if it does not exist");
    op->add_flag("--if-present", kv.if_present, "Set the key only if it exists")->excludes(absent);
    op->footer(
        "Exit code 4 if the condition was not met. Other users of this machine can see a value on "
        "the\ncommand line with ps.\nExample: asterias kv put cart:7 apples --ttl 60");
    // One only: CLI11 would take the key [a,b] for two, were it a list.
    op = add("del", "Delete a key, and print 1 if it existed, or else 0");
    op->add_option("key", kv.key, "Key to delete")->required();
    op->footer("Example: asterias kv del cart:7");
    op = add("scan", "List the keys with a prefix, or all keys");
    op->add_option("prefix", kv.key, "Prefix of the keys");
    op->add_flag("--values", kv.values, "Print the values, too");
    op->add_option("--limit", kv.limit, "Maximum number of keys")
        ->check(CLI::Range(1u, 1'000'000'000u));
    op->footer(
        "The list is not a snapshot: a key that changes meanwhile has its old or its new state.\n"
        "Example: asterias kv scan cart: --values");
    op = add("watch", "Print the changes of a key, or of the keys with a prefix, until Ctrl-C");
    op->add_option("key", kv.key, "Key to watch")->required();
    op->add_flag("--prefix", kv.prefix, "Watch all keys that begin with this text, at most 10,000");
    op->add_option("--interval", kv.interval_ms,
                   "Milliseconds between two polls; polling is used only until an upgrade is "
                   "finalized")
        ->capture_default_str()
        ->transform(time_in(milliseconds(1)))
        ->check(CLI::Range(10u, 3'600'000u));
    op->add_option("--count,--limit", kv.count, "Number of changes after which the command ends")
        ->check(CLI::Range(1u, 1'000'000'000u));
    op->add_option("--seconds", kv.seconds, "Seconds after which the command ends")
        ->transform(seconds_from(0.001, 1e10));
    op->footer(
        "The command follows the change feed. If it has missed changes, it reads the keys again\n"
        "and prints the differences. --json prints one object per line.\n"
        "Example: asterias kv watch cart: --prefix");
}

void declare_source(CLI::App& command, SourceOptions& source) {
    const char* const group = "Running server as the source";
    AccessOptions& access = source.access;
    command
        .add_flag("--follow", source.follows,
                  "Make the cluster an exact copy of the Redis server, and apply its writes "
                  "until Ctrl-C or SIGTERM; a restarted import resumes")
        ->group(group);
    const auto add = [&](const char* name, std::string& value, const char* help) {
        command.add_option(name, value, help)->group(group);
    };
    add("--source-password-file", access.password_file,
        "File whose first line is the password of the source; by default, "
        "ASTERIAS_SOURCE_PASSWORD is used");
    add("--source-tls-ca", access.tls_ca, "Like --tls-ca, for the source");
    add("--source-tls-name", access.tls_name, "Like --tls-name, for the source");
    add("--source-tls-cert", access.tls_cert, "Like --tls-cert, for the source");
    add("--source-tls-key", access.tls_key, "Like --tls-key, for the source");
    command
        .add_flag("--source-tls-no-verify", access.tls_no_verify,
                  "Like --tls-no-verify, for the source")
        ->group(group);
}

struct ImportOrigin {
    SourceOptions source;
    std::string vhost;
};

int import_any(const TransferOptions& options, const ImportOrigin& origin) {
    const auto& [source, vhost] = origin;
    const std::string& file = options.file;
    const Caller caller{"import", "--node", options.json};
    if (!source.follows && is_json_file(file)) return run_import_from_rabbitmq(options, vhost);
    if (!vhost.empty())
        return caller.fail(kUsage,
                           "--vhost needs a file with the definitions of RabbitMQ, which is JSON");
    if (is_etcd_url(file)) return run_import_from_etcd(options, source.access, source.follows);
    if (file.starts_with("http") && file.contains("://"))
        return caller.fail(kUsage,
                           "the address of an etcd begins with etcd://, or with etcds:// for TLS");
    if (source.follows || is_redis_url(file)) return run_import_from_redis(options, source);
    return run_import(options);
}

void declare_transfers(Parser& parser) {
    auto& origin = parser.options<ImportOrigin>();
    auto& transfer = parser.options<TransferOptions>();
    const auto add = [&](const char* name, const char* what) {
        auto* command = parser.app.add_subcommand(name, what);
        command->add_option("file", transfer.file, "RDB file")
            ->required()
            ->check([](const std::string& path) {
                return path.empty() || path == "-"
                           ? "takes the path of a file; a pipe cannot be used"
                           : "";
            });
        command->add_flag(
            "--resume", transfer.resume,
            "Continue an interrupted run, if there is one, instead of starting again");
        command->add_flag("--json", transfer.json, "Print JSON");
        declare_link(*command, transfer);
        return command;
    };
    auto* command = add(
        "import", "Import keys from Redis, Valkey, an RDB file or etcd, or RabbitMQ's definitions");
    command->get_option("file")->description(
        "RDB file, RabbitMQ's definitions.json, or a running server: redis://[USER@]HOST[:PORT] "
        "or etcd://[USER@]HOST[:PORT]; rediss:// and etcds:// use TLS");
    declare_source(*command, origin.source);
    parser.on(*command, [&] { return import_any(transfer, origin); });
    command->add_flag("--replace", transfer.replace,
                      "Overwrite keys that exist; by default, they are kept. With --follow, "
                      "delete all keys of the cluster first");
    command->add_flag("--strict", transfer.strict,
                      "Write nothing unless everything in the file can be imported");
    command
        ->add_option("--vhost", origin.vhost,
                     "Target virtual host, if RabbitMQ has exported a single one; by default, "
                     "the virtual host that the file names, or /")
        ->check(not_empty);
    command->footer(
        "Exit code 2: the file is damaged or truncated, and nothing was written.\n"
        "Exit code 4: the listed keys or definitions were not imported, and all others were.\n"
        "With --follow, exit code 4 means that the import was stopped before it had caught up.\n"
        "Exit code 5: --strict has found keys that cannot be imported, or the cluster refuses to "
        "write.\n"
        "Example: asterias import dump.rdb --node 10.0.0.1:6379,10.0.0.2:6379\n"
        "Example: asterias import redis://10.0.0.9:6379 --follow\n"
        "Example: asterias import etcd://10.0.0.9:2379\n"
        "Example: asterias import definitions.json");
    command = add("export", "Export all keys of the running cluster to an RDB file");
    parser.on(*command, [&] { return run_export(transfer); });
    command->add_flag("--replace", transfer.replace,
                      "If the file exists, replace it when the new one is complete");
    command
        ->add_option("--field-deadlines", transfer.field_deadlines,
                     "Format for the expiry times of hash fields: that of Redis 7.4, that of "
                     "Valkey 9, or drop them for older servers")
        ->capture_default_str()
        ->transform(CLI::IsMember({"redis", "valkey", "drop"}, CLI::ignore_case));
    command->footer(
        "The file is not a snapshot: the keys are read at different moments.\n"
        "Exit code 4: the file is written, but the listed keys kept changing meanwhile.\n"
        "Example: asterias export backup.rdb");
}

void declare_bench(Parser& parser) {
    auto& bench = parser.options<BenchOptions>();
    auto* command = parser.app.add_subcommand(
        "bench", "Put load on the Redis ports, and measure throughput and latency");
    command->add_option("mode", bench.mode, "Operations to send")
        ->capture_default_str()
        ->check(CLI::IsMember({"set", "get", "mixed"}));
    command
        ->add_option("--connections", bench.connections,
                     "Number of connections, spread evenly over the nodes")
        ->capture_default_str()
        ->check(CLI::Range(1u, 10'000u));
    command->add_option("--pipeline", bench.pipeline, "Outstanding operations of each connection")
        ->capture_default_str()
        ->check(CLI::Range(1u, 10'000u));
    command->add_option("--seconds", bench.seconds, "Seconds to measure, after the warm-up")
        ->capture_default_str()
        ->transform(seconds_from(0.1, 1e6));
    command
        ->add_option("--warmup", bench.warmup_seconds, "Seconds of warm-up, which are not counted")
        ->capture_default_str()
        ->transform(seconds_from(0.0, 1e6));
    command->add_option("--value-bytes", bench.value_bytes, "Size of a value in bytes")
        ->capture_default_str()
        ->transform(size_between("1", "16MiB"))
        ->type_name("SIZE");
    command->add_option("--keys", bench.keys, "Number of different keys, all equally likely")
        ->capture_default_str()
        ->check(CLI::Range(1u, 100'000'000u));
    command
        ->add_option("--prefix", bench.prefix, "Prefix of the keys: PREFIX:000000000000 and so on")
        ->capture_default_str();
    command->add_option("--seed", bench.seed, "Seed for the random choice of keys")
        ->capture_default_str();
    command->add_flag("--keep", bench.keep,
                      "Keep the keys; by default, they are deleted at the end");
    parser.on(*command, bench, [&] { return run_bench(bench); });
    command->footer(
        "The load is a closed loop: a connection sends its next operation when it has received a "
        "reply.\n"
        "So a stall shows in the longest gap and the maximum, but hardly in the percentiles. The "
        "mode\n"
        "mixed is half set and half get; get and mixed write the keys first. If nodes run on "
        "this machine,\n"
        "the load takes processor time from them. Exit code 4 if operations failed.\n"
        "Example: asterias bench mixed --connections 64 --node "
        "127.0.0.1:6379,127.0.0.1:6380,127.0.0.1:6381");
}

void declare_top(Parser& parser) {
    auto& top = parser.options<TopOptions>();
    auto* command = parser.app.add_subcommand(
        "top", "Show nodes, groups, leaders, rates, latency and gaps live; press q to quit");
    declare_http_door(*command, top.address);
    command->add_option("--interval", top.interval_ms, "Milliseconds between two updates")
        ->capture_default_str()
        ->transform(time_in(milliseconds(1)))
        ->check(CLI::Range(100u, 3'600'000u));
    command->add_flag("--once", top.once, "Print one update after the first interval, and exit");
    command->add_flag("--json", top.json, "Print JSON, one object per line");
    declare_door(*command, top.access, false);
    command->footer(
        "Rates and syncs come from the counters of the nodes, over the interval. The command "
        "measures\nlatency and gap itself: through the Redis port of each node, it reads a key of "
        "the keyspace\n`default` ten times a second (linearizable reads). Without a terminal, it "
        "prints one update per\ninterval.\nExample: asterias top --node 127.0.0.1:8081");
    parser.on(*command, [&] { return run_top(top); });
}

void declare_profile(Parser& parser) {
    auto& profile = parser.options<ProfileOptions>();
    auto* command =
        &add_family(parser.app, "profile",
                    "Show or create the profile, with which commands find a cluster and log in");
    const auto add = [&](const char* name, const char* what, const char* footer) {
        auto* op = command->add_subcommand(name, what)->footer(footer);
        op->add_flag("--json", profile.json, "Print JSON");
        parser.on(*op, [&, name] {
            profile.op = name;
            return run_profile(profile);
        });
        return op;
    };
    for (auto* op : {add("show", "Show the nodes and the user of the profile",
                         "Exit code 4 if there is no profile.\nExample: asterias profile show"),
                     add("authority", "Print the CA certificate that clients have to trust",
                         "Example: asterias profile authority > ca.crt"),
                     add("password", "Print the password of the profile",
                         "Example: export REDISCLI_AUTH=$(asterias profile password)")})
        op->add_option("--profile", profile.access.profile, kProfileHelp);
    auto* save =
        add("save", "Log in with these options, and save them in a new profile",
            "Example: asterias profile save --node 10.0.0.1:6379 --tls-ca ca.crt --user ann");
    declare_door(*save, profile.access);
    save->get_option("--node")->required()->default_str("");
}

void declare_lab(Parser& parser) {
    auto& lab = parser.options<LabOptions>();
    auto* command = parser.app.add_subcommand(
        "lab", "Run a textbook protocol in the simulator, and measure it");
    auto* name =
        command->add_option("name", lab.name, "Name of the experiment; by default, all are listed");
    command->add_option(
        "file", lab.file,
        "File with Redis commands for the experiment calm, or - for standard input");
    command->add_option("--members", lab.members, "Number of members")->type_name("N")->needs(name);
    command
        ->add_option("--faults", lab.faults,
                     "crash, cut, churn, loss, duplicate, reorder, all or none, separated by "
                     "commas; each can have a share, as in crash=30%")
        ->allow_extra_args(false)
        ->needs(name);
    command
        ->add_option("--quorum", lab.quorum,
                     "Replicas, read quorum and write quorum of the ring; by default, 3,2,2")
        ->type_name("N,R,W")
        ->needs(name);
    command
        ->add_option("--seed", lab.seed,
                     "Seed of the run; the same seed gives the same run; by default, 1")
        ->type_name("N")
        ->needs(name);
    command->add_option("--view", lab.view, "Write an HTML page that replays the run")
        ->type_name("FILE.html")
        ->needs(name);
    command->add_flag("--json", lab.json, "Print JSON");
    command->footer(
        "Exit code 4 if a protocol breaks a rule that it promises under these faults.\n"
        "Examples:\n  asterias lab compare\n  asterias lab 2pc --faults crash --view run.html\n"
        "  asterias lab chord --members 10000 --faults crash=30%,loss");
    parser.on(*command, [&] { return run_lab(lab); });
}

void declare_map(Parser& parser) {
    auto& options = parser.options<MapOptions>();
    auto* map = parser.app.add_subcommand(
        "map",
        "List the concepts of distributed systems: what exists here, and how to see it live");
    map->add_option("words", options.words, "Number of a row, or words that it contains");
    map->add_flag("--all", options.all,
                  "Include the concepts that are not built yet, with what is expected of them");
    map->add_flag("--json", options.json, "Print all rows as JSON");
    map->footer("Example: asterias map raft");
    parser.on(*map, [&] { return run_map(options); });
}

}  // namespace

void declare_user_commands(Parser& parser) {
    declare_kv(parser);
    declare_locks(parser);
    declare_services(parser);
    declare_queues(parser);
    declare_topics(parser);
    declare_transfers(parser);
    declare_bench(parser);
    declare_top(parser);
    declare_profile(parser);
    declare_lab(parser);
    declare_map(parser);
}

}  // namespace asterias::app
