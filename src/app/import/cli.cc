// The options of asterias import and export, and the choice of the tool for a source.
#include <cstdlib>

#include "client/console/version.h"
#include "proto/cli/command.h"
#include "tool/consul/import.h"
#include "tool/etcd/import.h"
#include "tool/follow/follow.h"
#include "tool/kafka/import.h"
#include "tool/rabbitmq/import.h"
#include "tool/transfer/transfer.h"
#include "tool/zookeeper/import.h"

namespace asterias::app {
namespace {

TransferOptions& add_transfer_options(cli::Command& command, const char* file_help) {
    auto& transfer = command.state<TransferOptions>();
    command.option("file", transfer.file, file_help).required().check([](auto& path) {
        return path.empty() || path == "-" ? "takes the path of a file; a pipe cannot be used" : "";
    });
    command.option("--resume", transfer.resume,
                   "Continue an interrupted run, if there is one, instead of starting again");
    command.json(transfer.json);
    add_link_options(command, transfer);
    return transfer;
}

void add_source_options(cli::Command& command, SourceOptions& source) {
    const auto add = [&](const char* name, auto& variable, const char* help) {
        command.option(name, variable, help).group("Running server as the source");
    };
    AccessOptions& access = source.access;
    add("--follow", source.follows,
        "Make the cluster an exact copy of the Redis server, of etcd, of ZooKeeper or of Kafka's "
        "topics, and apply their writes until Ctrl-C or SIGTERM; for RabbitMQ, keep moving the "
        "messages that arrive. A restarted import resumes");
    add("--compare", source.compares,
        "Copy nothing. For Kafka, compare the records, settings and committed offsets of both "
        "sides, and for Redis, etcd and ZooKeeper, the keys. For RabbitMQ, compare the "
        "definitions, and list the queues that are not empty");
    add("--source-password-file", access.password_file,
        "File whose first line is the password of the source; by default, "
        "ASTERIAS_SOURCE_PASSWORD is used");
    add("--source-tls-ca", access.tls_ca, "Like --tls-ca, for the source");
    add("--source-tls-name", access.tls_name, "Like --tls-name, for the source");
    add("--source-tls-cert", access.tls_cert, "Like --tls-cert, for the source");
    add("--source-tls-key", access.tls_key, "Like --tls-key, for the source");
    add("--source-tls-no-verify", access.tls_no_verify, "Like --tls-no-verify, for the source");
}

void add_kafka_options(cli::Command& command, KafkaOptions& kafka) {
    const auto add = [&](const char* name, auto& variable, const char* help) -> cli::Option& {
        return command.option(name, variable, help).group("Kafka as the source");
    };
    add("--source-config", kafka.config,
        "Properties file for TLS and SASL, as Kafka's tools or librdkafka take it");
    add("--topic", kafka.topics, "Copy only the topics that match this pattern, such as 'shop.*'");
    add("--skip-topic", kafka.skipped_topics, "Leave out the topics that match this pattern");
    add("--group", kafka.groups, "Copy only the offsets of the groups that match this pattern");
    add("--skip-group", kafka.skipped_groups, "Leave out the groups that match this pattern");
    add("--compression", kafka.compression,
        "Codec of the copied records, unless compression.type of their topic names one")
        .shows_default()
        .one_of({"none", "gzip", "snappy", "lz4", "zstd"});
    add("--accept-deleted", kafka.accepts_deleted,
        "Go on although Kafka has deleted records that were not copied yet");
}

void add_rabbit_options(cli::Command& command, RabbitOptions& rabbit) {
    const auto add = [&](const char* name, auto& variable, const char* help) -> cli::Option& {
        return command.option(name, variable, help).group("RabbitMQ as the source");
    };
    add("--vhost", rabbit.vhosts,
        "Move only the virtual hosts that match this pattern. For the export of a single virtual "
        "host, the target; by default, the one that the file names, or /")
        .not_empty();
    add("--queue", rabbit.queues, "Move only the queues that match this pattern, such as 'shop.*'");
    add("--skip-queue", rabbit.skipped_queues, "Leave out the queues that match this pattern");
    add("--management", rabbit.management,
        "URL of RabbitMQ's management API, or none; by default, port 15672 or 15671 of the same "
        "host if AMQP has its usual port");
    add("--no-messages", rabbit.leaves_messages, "Copy the definitions, and move no message");
    add("--keep-messages", rabbit.keeps_messages,
        "Copy the messages, and give them back to RabbitMQ; a second run copies them again");
}

bool logs_in(std::string_view url, const AccessOptions& access) {
    const char* password =
        std::getenv("ASTERIAS_SOURCE_PASSWORD");  // NOLINT(concurrency-mt-unsafe)
    return url.contains('@') || (password && *password) || !access.password_file.empty() ||
           !access.tls_cert.empty();
}

int import_any(TransferOptions options, const SourceOptions& source, KafkaOptions kafka,
               RabbitOptions rabbit) {
    rabbit.compares = source.compares;
    const std::string& file = options.file;
    // The import asks an etcd itself, and copies ZooKeeper's ACLs.
    options.is_protected =
        !source.compares && logs_in(file, source.access) &&
        (is_redis_url(file) || is_kafka_url(file) || is_amqp_url(file) || is_consul_url(file));
    const Caller caller{"import", "--node", options.json};
    if (file.starts_with("s3://"))
        return caller.fail(kUsage,
                           "buckets are moved by the program /usr/share/asterias/s3_move.py, which "
                           "is python/s3_move.py in the source; see docs/guide/s3-move.md");
    if (!is_kafka_url(file) && kafka != KafkaOptions())
        return caller.fail(kUsage, "the options for Kafka need kafka://HOST:PORT as the source");
    if (is_amqp_url(file))
        return run_import_from_rabbitmq(options, rabbit, source.access, source.follows);
    if (rabbit != RabbitOptions{.vhosts = rabbit.vhosts, .compares = rabbit.compares})
        return caller.fail(kUsage, "the options for RabbitMQ need amqp://HOST as the source");
    if (is_consul_url(file) && rabbit.vhosts.empty())
        return run_import_from_consul(options, source.access, source.follows, rabbit.compares);
    if (is_zookeeper_url(file) && rabbit.vhosts.empty())
        return run_import_from_zookeeper(options, source.access, source.follows, rabbit.compares);
    kafka.compares = rabbit.compares;
    if (source.compares && !is_kafka_url(file)) {
        if (!is_etcd_url(file) && !is_redis_url(file))
            return caller.fail(
                kUsage,
                "comparisons need kafka://, redis://, amqp://, etcd://, zookeeper:// "
                "or consul:// as the source");
        if (source.follows || options.replace)
            return caller.fail(kUsage,
                               "--compare copies nothing, so it takes no --follow or --replace");
    }
    if (is_json_file(file)) {
        if (source.follows || rabbit.vhosts.size() > 1)
            return caller.fail(kUsage, "a file of definitions takes no --follow, and one --vhost");
        return run_import_of_definitions(options, rabbit.vhosts.empty() ? "" : rabbit.vhosts[0]);
    }
    if (!rabbit.vhosts.empty())
        return caller.fail(
            kUsage,
            "--vhost needs amqp://HOST, or a file with the definitions of RabbitMQ, which is JSON");
    if (is_kafka_url(file))
        return run_import_from_kafka(options, kafka, source.access, source.follows);
    if (is_etcd_url(file))
        return run_import_from_etcd(options, source.access,
                                    kafka.compares   ? EtcdTask::Compare
                                    : source.follows ? EtcdTask::Follow
                                                     : EtcdTask::Copy);
    if (file.starts_with("http") && file.contains("://"))
        return caller.fail(kUsage,
                           "the address of an etcd begins with etcd://, or with etcds:// for TLS");
    if (source.follows || is_redis_url(file)) return run_import_from_redis(options, source);
    return run_import(options);
}

}  // namespace

void declare_import(cli::Command& command) {
    auto& transfer = add_transfer_options(
        command,
        "RDB file, RabbitMQ's definitions.json, or a running server: redis://[USER@]HOST[:PORT], "
        "etcd://[USER@]HOST[:PORT], zookeeper://[USER@]HOST[:PORT][/PATH], consul://HOST[:PORT], "
        "kafka://[USER@]HOST[:PORT][,HOST[:PORT]] or amqp://[USER@]HOST[:PORT][/VHOST]; rediss://, "
        "etcds://, zookeepers://, consuls://, kafkas:// and amqps:// use TLS");
    auto& source = command.state<SourceOptions>();
    auto& kafka = command.state<KafkaOptions>();
    auto& rabbit = command.state<RabbitOptions>();
    add_source_options(command, source);
    add_kafka_options(command, kafka);
    add_rabbit_options(command, rabbit);
    command.option(
        "--replace", transfer.replace,
        "Overwrite keys that exist, and write those again that were deleted since an earlier "
        "import; by default, both stay as they are. With --follow, delete "
        "all keys of the cluster first. For Kafka, overwrite the settings of copied topics, and "
        "offsets that were changed in the cluster, and copy deleted topics "
        "again. For RabbitMQ's definitions, overwrite "
        "users and policies, and create deleted definitions again");
    command.option("--without-acls", transfer.without_acls,
                   "Copy the data although its protection stays behind: the source demands a login "
                   "and the cluster does not, or Kafka has ACLs");
    command.option("--strict", transfer.strict,
                   "Write nothing unless everything in the file can be imported");
    command.footer =
        "Exit code 2: the file is damaged or truncated, and nothing was written.\n"
        "Exit code 4: the listed items were not imported, and all others were; or --compare has "
        "found differences.\n"
        "With --follow, exit code 4 means that the import was stopped before it had caught up.\n"
        "Exit code 5: --strict has found keys that cannot be imported, or the cluster refuses to "
        "write.\n"
        "Example: asterias import dump.rdb --node 10.0.0.1:6379,10.0.0.2:6379\n"
        "Example: asterias import redis://10.0.0.9:6379 --follow\n"
        "Example: asterias import etcd://10.0.0.9:2379 --follow\n"
        "Example: asterias import zookeeper://10.0.0.9:2181 --follow\n"
        "Example: asterias import kafka://10.0.0.9:9092 --follow\n"
        "Example: asterias import amqp://mover@10.0.0.9 --follow\n"
        "Example: asterias import consul://10.0.0.9:8500 --follow\n"
        "Example: asterias import definitions.json";
    command.run = [&] { return import_any(transfer, source, kafka, rabbit); };
}

void declare_export(cli::Command& command) {
    auto& transfer = add_transfer_options(command, "RDB file");
    command.option("--replace", transfer.replace,
                   "If the file exists, replace it when the new one is complete");
    command
        .option("--field-deadlines", transfer.field_deadlines,
                "Format for the expiry times of hash fields: that of Redis 7.4, that of Valkey 9, "
                "or drop them for older servers")
        .shows_default()
        .one_of_any_case({"redis", "valkey", "drop"});
    command.option("--without-applications", transfer.without_applications,
                   "Leave out the keys of applications, which one RDB file cannot hold");
    command.footer =
        "The file shows one moment if the user may run SYNC, as administrators may.\n"
        "Exit code 4: the file is written, but the listed keys kept changing meanwhile.\n"
        "Exit code 5: applications have keys, and nothing was written.\n"
        "Example: asterias export backup.rdb";
    command.run = [&] { return run_export(transfer); };
}

}  // namespace asterias::app
