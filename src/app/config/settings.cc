#include "app/config/settings.h"

#include <algorithm>
#include <charconv>
#include <concepts>
#include <initializer_list>
#include <limits>
#include <utility>
#include <vector>

#include "app/config/nearest.h"
#include "edge/job/door.h"
#include "edge/shared/feed/notifications.h"
#include "facet/names/address.h"
#include "proto/dns/message.h"
#include "proto/http/request.h"
#include "runtime/epoll/tls/join_token.h"

namespace asterias::config {
namespace {

constexpr uint64_t kKiB = 1024, kMiB = kKiB * kKiB, kGiB = kMiB * kKiB;
constexpr uint64_t kMinute = 60'000, kHour = 60 * kMinute;
constexpr Change kStart = Change::Restart, kLive = Change::Hangup, kRunning = Change::Running;
constexpr uint64_t kMost = INT32_MAX;

Result<std::string> checked_token(std::string_view text) {
    if (!text.empty()) TRY(runtime::JoinToken::parse(text));
    return std::string(text);
}

Result<std::string> checked_networks(std::string_view text) {
    TRY(names::Networks::parse(text, false));
    return std::string(text.empty() ? "none" : text);
}

Result<std::string> checked_broker_address(std::string_view text) {
    if (!text.empty()) TRY(edge_kafka::parse_advertised(text));
    return std::string(text);
}

Result<std::string> checked_domains(std::string_view text) {
    for (const std::string_view domain : http::items_of(text))
        if (domain.starts_with('.') || domain.ends_with('.') ||
            http::lower(domain).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") !=
                std::string::npos)
            return fail(Errc::InvalidArgument,
                        "takes host names such as s3.example.com, without a scheme, a port or a "
                        "wildcard, not '" +
                            std::string(domain) + "'");
    return std::string(text);
}

Result<std::string> checked_job_paths(std::string_view text) {
    TRY(edge_job::read_paths(text));
    return std::string(text);
}

// The time-out must hold three heartbeats. A text that is no time is refused later.
Result<std::string> checked_election_timeout(std::string_view text) {
    constexpr uint64_t kLeastMillis = 300;
    if (const auto millis = millis_of(text); millis && *millis > 0 && *millis < kLeastMillis)
        return fail(Errc::InvalidArgument,
                    "takes 0, or 300ms to 1min, not '" + std::string(text) + "'");
    return std::string(text);
}

// clang-format off
#define AT(member) +[](Settings& s) -> auto& { return s.member; }
const Row kRows[] = {
    {"Node", "data", Kind::Text, 0, 0, "", kStart, "Data directory of the node", AT(data)},
    {"Node", "host", Kind::Text, 0, 0, "", kStart, "Address on which the node listens, and at which clients and other nodes reach it", AT(host)},
    {"Node", "resp-port", Kind::Number, 0, 65535, "", kStart, "Port for the Redis protocol", AT(resp_port)},
    {"Node", "http-port", Kind::Number, 0, 65535, "", kStart, "Port for the HTTP API, metrics, status, health checks and the commands of operators", AT(http_port)},
    {"Node", "peer-port", Kind::Number, 0, 65535, "", kStart, "Port for other nodes", AT(peer_port)},
    {"Node", "etcd-port", Kind::Number, 0, 65535, "", kStart, "Port for the API of etcd, usually 2379, or 0 for none", AT(etcd_port)},
    {"Node", "dns-port", Kind::Number, 0, 65535, "", kStart, "Port for DNS over UDP and TCP, usually 8600, or 0 for none; it tells the names of services to every client, without a login", AT(dns_port)},
    {"Node", "amqp-port", Kind::Number, 0, 65535, "", kStart, "Port for AMQP 0-9-1, which the clients of RabbitMQ speak, usually 5672, or 0 for none", AT(amqp_port)},
    {"Node", "mqtt-port", Kind::Number, 0, 65535, "", kStart, "Port for MQTT 3.1.1 and 5, usually 1883, or 0 for none", AT(mqtt_port)},
    {"Node", "kafka-port", Kind::Number, 0, 65535, "", kStart, "Port for the clients of Kafka, usually 9092, or 0 for none", AT(kafka_port)},
    {"Node", "s3-port", Kind::Number, 0, 65535, "", kStart, "Port for the clients of S3 and of WebHDFS, usually 9000, or 0 for none", AT(s3_port)},
    {"Node", "s3-domain", Kind::Text, 0, 0, "", kStart, "Host names of the S3 port before which clients may put a bucket, as in BUCKET.s3.example.com, separated by commas; the certificates of a secure cluster include these names", AT(s3.domains), checked_domains},
    {"Node", "sql-port", Kind::Number, 0, 65535, "", kStart, "Port that leads to the primaries of asterias sql, usually 5432, or 0 for none", AT(sql_port)},
    {"Node", "sql-read-port", Kind::Number, 0, 65535, "", kStart, "Port that leads to their standbys, usually 5442, or 0 for none; needs sql-port", AT(sql.read_port)},
    {"Node", "proxy-port", Kind::Number, 0, 65535, "", kStart, "Port of the reverse proxy, usually 8000, or 0 for none; without it the node opens no TCP routes either", AT(proxy_port)},
    {"Node", "advertise", Kind::Text, 0, 0, "", kStart, "Host name or address at which other nodes reach this one, if not host; they resolve a name for each new connection", AT(advertise)},
    {"Node", "join", Kind::Text, 0, 0, "", kStart, "Nodes of the cluster to join, or to find again after addresses have changed, separated by commas: HOST, or HOST:PEER_PORT if the port is not 7400", AT(join)},
    {"Node", "join-token", Kind::Text, 0, 0, "", kStart, "Token of asterias init --secure or asterias secure token, with which an empty directory joins a secure cluster; it is never shown", AT(node.join_token), checked_token},
    {"Node", "zone", Kind::Text, 0, 0, "", kStart, "Rack or availability zone of the machine; the copies of a keyspace are spread over zones", AT(node.zone)},
    {"Node", "replace", Kind::Number, 0, 65535, "", kStart, "Number of the node whose place this one takes because its disk is lost, or 0 for none; needs join and an empty directory", AT(replace)},
    {"Node", "shards", Kind::Number, 1, 64, "", kStart, "Event loops, each with its own thread; by default a directory keeps its number, and a new one has one for each core; a start with another number rewrites the journal", AT(shards)},
    {"Node", "memtable-mib", Kind::Number, 1, 1024, "", kStart, "Write buffer of the storage engine in MiB", AT(memtable_mib)},
    {"Node", "cache", Kind::Bytes, 0, 1024 * kGiB, "", kStart, "Memory for recently used data, allocated as needed: at least 32MiB, or 0 for a quarter of what the process may use", AT(cache)},
    {"Node", "salvage", Kind::Flag, 0, 0, "", kStart, "Start on a damaged storage engine to read out what is still readable; the engine is not compacted meanwhile", AT(salvage)},
    {"Node", "insecure", Kind::Flag, 0, 0, "", kStart, "Allow the node to listen beyond loopback although its cluster is open to strangers", AT(insecure)},
    {"Node", "private-network", Kind::Flag, 0, 0, "", kStart, "For a cluster that is not secure: confirm that only nodes and operators reach the peer port and the open routes of the HTTP port", AT(private_network)},
    {"Node", "read-only-users", Kind::Text, 0, 0, "", kLive, "Users of [users] who may only read, separated by commas; all others may do everything", AT(read_only_users)},
    {"Node", "aclfile", Kind::Text, 0, 0, "", kStart, "File that ACL LOAD reads and ACL SAVE writes; a start does not read it, because the cluster stores its users", AT(aclfile)},

    {"Log", "name", Kind::Text, 0, 0, "", kStart, "Name of the node in log lines", AT(name)},
    {"Log", "log-level", Kind::Choice, 0, 0, "debug|info|warn|error", kStart, "Lowest level that is logged", AT(log_level)},
    {"Log", "log-format", Kind::Choice, 0, 0, "human|json", kStart, "Format of the log: lines for people, or one JSON object per line", AT(log_format)},
    {"Log", "audit-file", Kind::Text, 0, 0, "", kStart, "File that receives one JSON line for each event of the audit log; without it, the lines go to the log at level info", AT(audit_file)},

    {"Redis port", "maxclients", Kind::Number, 1, 1'000'000, "", kStart, "Client connections of the node; fewer if the process has too few file descriptors", AT(gateway.connections_max)},
    {"Redis port", "databases", Kind::Number, 1, 16, "", kStart, "Number of databases for SELECT, numbered from 0", AT(gateway.databases)},
    {"Redis port", "cluster-port-offset", Kind::Number, 0, 65535, "", kStart, "Distance from resp-port to a second port, for the clients of Redis Cluster, or 0 for none; it must be the same on all nodes", AT(gateway.cluster_port_offset)},
    {"Redis port", "command-timeout", Kind::Time, 10, kHour, "", kRunning, "Time after which an unanswered command is answered with an error", AT(gateway.command_timeout)},
    {"Redis port", "script-timeout", Kind::Time, 10, 60'000, "", kRunning, "Time after which a script of a client of this node is ended, with nothing done; keep it below command-timeout", AT(gateway.script_timeout)},
    {"Redis port", "auth-timeout", Kind::Time, 100, kHour, "", kRunning, "Time after which a connection that has not authenticated is closed, if users are configured", AT(gateway.auth_timeout)},
    {"Redis port", "key-bytes-max", Kind::Bytes, 1, kMiB, "", kStart, "Maximum size of a key; a larger one is refused", AT(gateway.key_bytes_max)},
    {"Redis port", "value-bytes-max", Kind::Bytes, kKiB, 16 * kMiB, "", kStart, "Maximum size of a value; a larger one is refused, and a request may have twice this size", AT(gateway.value_bytes_max)},
    {"Redis port", "pipeline-max", Kind::Number, 1, 1'000'000, "", kStart, "Unanswered commands of a connection before the node stops reading from it", AT(gateway.pipeline_max)},
    {"Redis port", "unsent-bytes-max", Kind::Bytes, kMiB, kGiB, "", kStart, "Unread replies of a connection before the node stops reading from it; a client that has not begun to read replies may exceed this", AT(gateway.unsent_bytes_max)},
    {"Redis port", "replies-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Estimated size of the replies under way per shard; above it, the shard reads from its connections in turn", AT(gateway.replies_bytes_max)},
    {"Redis port", "requests-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Incomplete requests per shard before the larger ones are read one at a time", AT(gateway.requests_bytes_max)},
    {"Redis port", "inflight-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Unanswered commands per shard before further ones are refused with -TRYAGAIN", AT(gateway.inflight_bytes_max)},

    {"Redis port", "pubsub-unsent-bytes-max", Kind::Bytes, kMiB, kGiB, "", kRunning, "Unsent bytes of a connection above which it is closed when a message arrives for it", AT(gateway.pubsub_unsent_bytes_max)},
    {"Redis port", "scan-cursors-max", Kind::Number, 1, 1'000'000, "", kStart, "Cursors of SCAN that a shard keeps; above this number, those unused for longest are deleted", AT(gateway.cursors_max)},
    {"Redis port", "scan-cursors-bytes-max", Kind::Bytes, kMiB, kGiB, "", kStart, "Memory for the cursors of SCAN per shard; above it, those unused for longest are deleted", AT(gateway.cursors_bytes_max)},
    {"Redis port", "timeout", Kind::Number, 0, kMost, "", kRunning, "Seconds without a command after which a connection without subscriptions is closed, or 0 for never", AT(gateway.idle_timeout)},
    {"Redis port", "slowlog-log-slower-than", Kind::Signed, ~uint64_t{0}, kMost, "", kRunning, "Duration in microseconds from which SLOWLOG records a command, 0 for all commands, or -1 for none", AT(gateway.slowlog_slower_than)},
    {"Redis port", "slowlog-max-len", Kind::Number, 0, 10'000, "", kRunning, "Number of entries that SLOWLOG keeps", AT(gateway.slowlog_max_len)},
    {"Redis port", "acllog-max-len", Kind::Number, 0, 10'000, "", kRunning, "Number of entries that ACL LOG keeps", AT(gateway.acllog_max_len)},
    {"Redis port", "latency-monitor-threshold", Kind::Number, 0, kMost, "", kRunning, "Duration in milliseconds from which LATENCY records a command, or 0 for none", AT(gateway.latency_threshold)},
    {"Redis port", "notify-keyspace-events", Kind::Text, 0, 0, "", kRunning, "Keyspace notifications that the subscribers of this node receive, as letters of `AKEg$lshzxet` like in Redis", AT(gateway.notify_keyspace_events), edge::event_letters},
    {"Redis port", "tracking-table-max-keys", Kind::Number, 0, kMost, "", kRunning, "Keys that CLIENT TRACKING remembers, in equal shares for the shards, or 0 for no limit; beyond it, keys are invalidated early", AT(gateway.tracked_keys_max)},
    {"Redis port", "enable-debug-command", Kind::Choice, 0, 0, "no|local|yes", kStart, "Connections that may pause themselves with DEBUG SLEEP: none, only those over loopback (local), or all", AT(enable_debug_command)},

    {"TLS", "certificate-lifetime", Kind::Time, 4000, 8760 * kHour, "", kLive, "Lifetime of the certificates that a node of a secure cluster issues for itself; it renews them after half of this time", AT(certificate_lifetime)},
    {"TLS", "tls-cert", Kind::Text, 0, 0, "", kLive, "Your own certificate for clients, with its chain (PEM file); the Redis port then accepts only TLS, and the HTTP port also TLS", AT(tls_cert)},
    {"TLS", "tls-key", Kind::Text, 0, 0, "", kLive, "Key of this certificate (PEM file, without passphrase)", AT(tls_key)},
    {"TLS", "tls-client-ca", Kind::Text, 0, 0, "", kLive, "Certificate authorities for clients (PEM file); each client must present a certificate from one of them", AT(tls_client_ca)},
    {"TLS", "tls-handshake-timeout", Kind::Time, 100, kHour, "", kStart, "Time after which a connection with an unfinished TLS handshake is closed", AT(tls_handshake_timeout)},
    {"TLS", "tls-handshakes-max", Kind::Number, 1, 100'000, "", kStart, "Unfinished TLS handshakes per shard; above this number, a connection that has sent nothing is closed, or else the oldest one", AT(tls_handshakes_max)},

    {"HTTP port", "http-names", Kind::Text, 0, 0, "", kStart, "Host names under which clients use the API and the dashboard, separated by commas; numeric addresses and localhost always work; the certificates of a secure cluster include these names", AT(http.names)},
    {"HTTP port", "http-open", Kind::Choice, 0, 0, "changes|orders|status|probes|none", kStart, "What needs no user: probes and metrics (probes), also the state of the cluster (status), also changes of copies, keyspaces and formats (changes, or orders), or nothing", AT(http.open)},
    {"HTTP port", "http-connections-max", Kind::Number, 1, 100'000, "", kStart, "Connections to the HTTP port, in equal shares for the shards; fewer if the process has too few file descriptors", AT(http.connections_max)},
    {"HTTP port", "http-head-bytes-max", Kind::Bytes, kKiB, kMiB, "", kStart, "Maximum size of the head of a request; a larger one is refused with status 431", AT(http.head_bytes_max)},
    {"HTTP port", "http-body-bytes-max", Kind::Bytes, kKiB, 128 * kMiB, "", kStart, "Maximum size of the body of a request; a larger one is refused with status 413", AT(http.body_bytes_max)},
    {"HTTP port", "http-buffers-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Memory for the bodies of all requests, and as much for unread answers, in equal shares for the shards; above it, large ones are refused with status 503", AT(http.buffers_bytes_max)},
    {"HTTP port", "http-request-timeout", Kind::Time, 100, kHour, "", kStart, "Time for the head of a request, and for each 256KiB of its body; a slower request is refused with status 408", AT(http.request_timeout)},
    {"HTTP port", "http-idle-timeout", Kind::Time, 100, 24 * kHour, "", kStart, "Time between two requests after which the connection is closed", AT(http.idle_timeout)},

    {"Services", "check-networks", Kind::Text, 0, 0, "", kLive, "Networks that health checks, calls and the proxy may reach, separated by commas, or none; auto is loopback for a node that listens there, and else none", AT(node.check_networks), checked_networks},
    {"Services", "dns-zone", Kind::Text, 0, 0, "", kStart, "Domain under which the DNS port serves the names", AT(dns.zone), dns::normal_zone},
    {"Services", "dns-ttl", Kind::Time, 0, 24 * kHour, "", kStart, "Time for which a resolver may keep an answer, also a negative one, in whole seconds", AT(dns.ttl)},
    {"Services", "dns-udp-bytes-max", Kind::Bytes, 512, 16 * kKiB, "", kStart, "Maximum size of a response over UDP; a larger one is truncated, so that the client asks over TCP", AT(dns.udp_bytes_max)},
    {"Services", "proxy-tcp-offset", Kind::Number, 0, 65535, "", kStart, "Number that this node adds to the ports of TCP routes, so that several nodes can share a machine", AT(proxy.tcp_offset)},
    {"Services", "proxy-cache-bytes-max", Kind::Bytes, 0, 64 * kGiB, "", kStart, "Memory for the responses that routes with a cache keep", AT(proxy.cache_bytes_max)},
    {"Services", "proxy-drain-timeout", Kind::Time, 0, kHour, "", kStart, "Time for which a node that stops lets requests through its proxy finish", AT(proxy.drain_timeout)},

    {"Kafka port", "kafka-advertise", Kind::Text, 0, 0, "", kStart, "HOST or HOST:PORT at which Kafka's clients reach this node, if not advertise or host with kafka-port", AT(kafka.advertise), checked_broker_address},
    {"Kafka port", "kafka-create-topics", Kind::Choice, 0, 0, "yes|no", kStart, "Whether a topic is created when a client of Kafka first asks for it", AT(kafka.create_topics)},
    {"Kafka port", "kafka-partitions", Kind::Number, 1, 1000, "", kStart, "Partitions of a topic that a client of Kafka creates without choosing their number", AT(kafka.default_partitions)},

    {"Programs", "jobs", Kind::Flag, 0, 0, "", kStart, "Run the programs of asterias run and asterias cron on this node, in a sandbox; needs bubblewrap", AT(jobs.is_on)},
    {"Programs", "jobs-memory", Kind::Bytes, 0, 65536 * kGiB, "", kStart, "Memory that the programs of this node may ask for together, or 0 for half of what the process may use", AT(jobs.memory_bytes)},
    {"Programs", "jobs-copies-max", Kind::Number, 1, 512, "", kStart, "Copies of programs that this node runs at the same time", AT(jobs.copies_max)},
    {"Programs", "jobs-paths", Kind::Text, 0, 0, "", kStart, "Folders of this machine, separated by commas, that a program may ask to read with --read", AT(jobs.paths), checked_job_paths},
    {"Programs", "jobs-user", Kind::Text, 0, 0, "", kStart, "System user of the programs if the node runs as root; else they keep the user of the node", AT(jobs.user)},
    {"Programs", "jobs-nice", Kind::Number, 0, 19, "", kStart, "Steps of nice(1) by which programs yield the processor to the node", AT(jobs.nice)},
    {"Programs", "jobs-lease", Kind::Time, 2000, kHour, "", kStart, "Time without contact to the cluster within which this node kills its programs, and after which they start elsewhere", AT(jobs.lease)},
    {"Programs", "sql-wait", Kind::Time, 100, kHour, "", kStart, "Time for which a new connection to an SQL port waits for a primary", AT(sql.wait)},
    {"Programs", "sql-etcd-history", Kind::Time, 0, 720 * kHour, "", kStart, "While there is a PostgreSQL server, a node with sql-port compacts the revisions of etcd's store that are older than this, or none with 0", AT(sql.etcd_history)},

    {"Balancer", "balance", Kind::Choice, 0, 0, "on|repair|off", kLive, "Moves that the balancer makes: all, only those that drains and missing copies need (repair), or none", AT(node.balance.mode)},
    {"Balancer", "balance-after", Kind::Time, 0, 24 * kHour, "", kLive, "Time for which all nodes have to be up before copies and leaders are spread more evenly", AT(node.balance.after)},
    {"Balancer", "balance-rate", Kind::Bytes, 0, 16 * kGiB, "", kLive, "Bytes per second at which a new copy is filled, or 0 for no limit", AT(node.balance.rate)},
    {"Balancer", "balance-moves-max", Kind::Number, 1, 64, "", kLive, "Copies that the balancer makes or moves at the same time, each at balance-rate", AT(node.balance.moves_max)},
    {"Balancer", "split-bytes", Kind::Bytes, 64 * 1024, 1024 * kGiB, "", kLive, "Size above which a partition is split, in a keyspace with --partitions auto", AT(node.balance.split_bytes)},
    {"Balancer", "split-load", Kind::Number, 10, 100'000'000, "", kLive, "Commands per second above which a partition is split, in a keyspace with --partitions auto", AT(node.balance.split_load)},
    {"Balancer", "replace-after", Kind::Time, 0, 720 * kHour, "", kLive, "Time after which the copies of a node that is away are made anew on other nodes, or 0 for never", AT(node.balance.replace_after)},

    {"Repair", "repair", Kind::Choice, 0, 0, "on|off", kLive, "Whether a damaged copy or directory is made anew from the other copies, if those are a healthy majority", AT(node.repair.mode)},
    {"Repair", "repair-wait", Kind::Time, 0, 720 * kHour, "", kStart, "Time for which a node with a damaged directory waits for healthy copies elsewhere before it refuses to start", AT(node.repair.wait)},
    {"Repair", "scrub-interval", Kind::Time, 0, 8760 * kHour, "", kLive, "Time between two passes in which the copies of all keyspaces are compared, or 0 for no scrub", AT(node.repair.scrub_interval)},
    {"Repair", "scrub-rate", Kind::Bytes, 0, 16 * kGiB, "", kLive, "Bytes per second that each copy reads for the scrub and for asterias verify, or 0 for no limit", AT(node.repair.scrub_rate)},

    {"Groups", "election-timeout", Kind::Time, 0, kMinute, "", kStart, "Silence of a leader after which it is replaced: at least 300ms and the same on all nodes, or 0 to follow the delays between the nodes, from 250ms to 600ms", AT(node.election_timeout), checked_election_timeout},
    {"Groups", "router-inflight-max", Kind::Number, 1, 10'000'000, "", kStart, "Unanswered commands from a shard to a group before further ones are refused with -TRYAGAIN", AT(node.router.inflight_max)},
    {"Groups", "replica-queue-max", Kind::Number, 1, 10'000'000, "", kStart, "Commands that wait at the leader of a group before further ones are refused with -TRYAGAIN", AT(node.replica_queue_max)},
    {"Groups", "replica-queue-bytes-max", Kind::Bytes, kMiB, 16 * kGiB, "", kStart, "Size of the commands that wait at the leader of a group before further ones are refused with -TRYAGAIN", AT(node.replica_queue_bytes_max)},
    {"Groups", "replica-held-replies-max", Kind::Bytes, kMiB, 16 * kGiB, "", kStart, "Evaluated but unsent replies of the leader of a group before its queue waits", AT(node.replica_held_replies_max)},
    {"Groups", "log-retained-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Log that a group keeps for replicas that are behind; a replica that needs older entries receives a snapshot", AT(node.log_retained_bytes_max)},
    {"Groups", "change-timeout", Kind::Time, 1000, 24 * kHour, "", kStart, "Time that a node waits for a change of copies to finish; the change continues after that", AT(node.change_timeout)},
    {"Groups", "snapshots-sending-max", Kind::Number, 1, 64, "", kStart, "Snapshots that a shard sends at the same time", AT(node.snapshots_sending_max)},
    {"Groups", "snapshots-receiving-max", Kind::Number, 1, 64, "", kStart, "Snapshots that a shard receives at the same time", AT(node.snapshots_receiving_max)},
    {"Groups", "snapshot-piece-bytes", Kind::Bytes, 4 * kKiB, 8 * kMiB, "", kStart, "Size at which a piece of a snapshot is sent", AT(node.snapshot_pace.piece_bytes)},
    {"Groups", "snapshot-pieces-unanswered-max", Kind::Number, 1, 1024, "", kStart, "Pieces of a snapshot that are sent to a replica and not yet confirmed", AT(node.snapshot_pace.unanswered_max)},
    {"Groups", "snapshot-give-up", Kind::Time, 1000, kHour, "", kStart, "Time without progress after which a snapshot is started again", AT(node.snapshot_pace.give_up_after)},

    {"Between nodes", "rpc-unsent-bytes-max", Kind::Bytes, 64 * kMiB, 16 * kGiB, "", kStart, "Maximum of unsent bytes on a connection between nodes; from half of it on, commands wait", AT(node.rpc.unsent_bytes_max)},
    {"Between nodes", "rpc-alive-interval", Kind::Time, 10, kMinute, "", kStart, "Interval at which a node confirms that a connection from another node is alive, if it sends nothing else", AT(node.rpc.alive_interval)},
    {"Between nodes", "rpc-silence-max", Kind::Time, 100, kHour, "", kStart, "Time without an answer after which a connection between nodes is closed", AT(node.rpc.silence_max)},
    {"Between nodes", "cut-links-file", Kind::Text, 0, 0, "", kStart, "For tests of failures: file with the HOST:PEER_PORT of nodes that this node must not reach; asterias dev cuts links with it", AT(cut_links_file)},
};
#undef AT
// clang-format on

struct Unit {
    const char* name;
    uint64_t factor;
};
constexpr Unit kByteUnits[] = {{"GiB", kGiB}, {"MiB", kMiB}, {"KiB", kKiB}, {"B", 1}};
// Days stand last, so they are read and never printed.
constexpr Unit kTimeUnits[] = {
    {"h", kHour}, {"min", kMinute}, {"s", 1000}, {"ms", 1}, {"d", 24 * kHour}};

std::span<const Unit> units_of(Kind kind) {
    if (kind == Kind::Bytes) return kByteUnits;
    if (kind == Kind::Time) return kTimeUnits;
    return {};
}

// In the largest unit that gives a whole number.
std::string number_text(Kind kind, uint64_t value) {
    for (const Unit& unit : units_of(kind))
        if (value % unit.factor == 0 && value > 0)
            return std::to_string(value / unit.factor) + unit.name;
    return std::to_string(value);
}

std::string lower(std::string_view text) {
    std::string small(text);
    for (char& c : small)
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c;
    return small;
}

// People type `64 mb` and `1g`, too: all of these count in steps of 1,024. And `5 sec`, `1 Hour`;
// `m` is minutes, as in most programs.
bool is_unit(Kind kind, const Unit& unit, std::string_view text) {
    const std::string small = lower(text), name = lower(unit.name);
    if (small == name) return true;
    if (kind == Kind::Bytes)
        return name != "b" && small[0] == name[0] &&
               (small.size() == 1 || small.substr(1) == "b" || small.substr(1) == "ib");
    const auto any = [&](std::initializer_list<std::string_view> words) {
        return std::ranges::find(words, small) != words.end();
    };
    if (name == "d") return any({"day", "days"});
    if (name == "h") return any({"hr", "hrs", "hour", "hours"});
    if (name == "min") return any({"m", "mins", "minute", "minutes"});
    if (name == "s") return any({"sec", "secs", "second", "seconds"});
    return any({"msec", "msecs", "millisecond", "milliseconds"});
}

// "1.5GiB": whole in the smallest unit, or it is none.
bool parse_number(Kind kind, std::string_view text, uint64_t& value) {
    constexpr uint64_t kDigitsMax = std::numeric_limits<uint64_t>::max() / 100;
    size_t digits = 0;
    uint64_t parts = 1;  // the number is value / parts
    bool point = false;
    for (value = 0; digits < text.size(); ++digits) {
        const char c = text[digits];
        if (c == '.' && digits > 0 && !std::exchange(point, true)) continue;
        if (c < '0' || c > '9') break;
        if (value > kDigitsMax || parts > kDigitsMax) return false;
        value = value * 10 + static_cast<uint64_t>(c - '0');
        if (point) parts *= 10;
    }
    if (digits == 0 || text[digits - 1] == '.') return false;
    std::string_view unit = text.substr(digits);
    while (unit.starts_with(' '))
        unit.remove_prefix(1);
    if (kind == Kind::Bytes && unit.size() > 2 && unit.ends_with("/s")) unit.remove_suffix(2);
    if (unit.empty()) return !point && (kind != Kind::Time || value == 0);  // 5 of what?
    for (const Unit& u : units_of(kind))
        if (is_unit(kind, u, unit)) {
            if (value > std::numeric_limits<uint64_t>::max() / u.factor) return false;
            value *= u.factor;
            if (value % parts != 0) return false;
            value /= parts;
            return true;
        }
    return false;
}

bool parse_signed(const Row& row, std::string_view text, uint64_t& value) {
    int64_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    value = static_cast<uint64_t>(number);
    return error == std::errc{} && end == text.data() + text.size() &&
           number >= static_cast<int64_t>(row.low) && number <= static_cast<int64_t>(row.high);
}

bool is_choice(const Row& row, std::string_view text) {
    const std::string all = "|" + std::string(row.choices) + "|";
    return !text.empty() && text.find('|') == text.npos &&
           all.find("|" + std::string(text) + "|") != all.npos;
}

void assign(std::string& to, std::string_view text, uint64_t) { to = text; }
void assign(bool& to, std::string_view text, uint64_t) { to = text == "true"; }
void assign(int64_t& to, std::string_view, uint64_t n) { to = static_cast<int64_t>(n); }
void assign(uint16_t& to, std::string_view, uint64_t n) { to = static_cast<uint16_t>(n); }
void assign(uint32_t& to, std::string_view, uint64_t n) { to = static_cast<uint32_t>(n); }
void assign(uint64_t& to, std::string_view, uint64_t n) { to = n; }
void assign(Duration& to, std::string_view, uint64_t n) {
    to = milliseconds(static_cast<int64_t>(n));
}

std::string shown(const Row&, const std::string& value) { return value; }
std::string shown(const Row&, const bool& value) { return value ? "true" : "false"; }
std::string shown(const Row&, int64_t value) { return std::to_string(value); }
std::string shown(const Row&, Duration value) {
    return number_text(Kind::Time, static_cast<uint64_t>(value / milliseconds(1)));
}
template <std::unsigned_integral Number>
std::string shown(const Row& row, Number value) {
    return number_text(row.kind, value);
}

}  // namespace

std::span<const Row> rows() { return kRows; }

std::string text_of_bytes(uint64_t bytes) { return number_text(Kind::Bytes, bytes); }

std::optional<uint64_t> bytes_of(std::string_view text) {
    uint64_t value = 0;
    if (!parse_number(Kind::Bytes, text, value)) return std::nullopt;
    return value;
}

std::string text_of_time(uint64_t millis) { return number_text(Kind::Time, millis); }

std::optional<uint64_t> millis_of(std::string_view text) {
    uint64_t value = 0;
    if (!parse_number(Kind::Time, text, value)) return std::nullopt;
    return value;
}

const Row* find_row(std::string_view name) {
    for (const Row& row : kRows)
        if (name == row.name) return &row;
    return nullptr;
}

std::string nearest(std::string_view name) {
    std::vector<std::string_view> names;
    for (const Row& row : kRows)
        names.emplace_back(row.name);
    return std::string(nearest_of(name, names));
}

std::string flag_of(const Row& row) { return std::string("--") + row.name; }

std::string environment_of(const Row& row) {
    std::string name = std::string("ASTERIAS_") + row.name;
    for (char& c : name)
        c = c == '-' ? '_' : c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c;
    return name;
}

std::string range_of(const Row& row) {
    switch (row.kind) {
        case Kind::Text:
            return "text";
        case Kind::Flag:
            return "true or false";
        case Kind::Choice: {
            std::string text = row.choices;
            for (size_t at = 0; (at = text.find('|', at)) != text.npos;)
                text.replace(at, 1, text.find('|', at + 1) == text.npos ? " or " : ", ");
            return text;
        }
        case Kind::Signed:
            return std::to_string(static_cast<int64_t>(row.low)) + " to " +
                   std::to_string(static_cast<int64_t>(row.high));
        default:
            return number_text(row.kind, row.low) + " to " + number_text(row.kind, row.high);
    }
}

Result<void> set(const Row& row, Settings& settings, std::string_view asked) {
    const auto refuse = [&] {
        return fail(Errc::InvalidArgument,
                    "takes " + range_of(row) + ", not '" + std::string(asked) + "'");
    };
    uint64_t number = 0;
    const bool word = row.kind == Kind::Choice || row.kind == Kind::Flag;
    std::string text = word ? lower(asked) : std::string(asked);
    if (row.normalise) text = TRY(row.normalise(text));
    if (row.kind == Kind::Choice && !is_choice(row, text)) return refuse();
    if (row.kind == Kind::Flag && text != "true" && text != "false") return refuse();
    if (row.kind == Kind::Number || row.kind == Kind::Bytes || row.kind == Kind::Time)
        if (!parse_number(row.kind, text, number) || number < row.low || number > row.high)
            return refuse();
    if (row.kind == Kind::Signed && !parse_signed(row, text, number)) return refuse();
    std::visit([&](auto at) { assign(at(settings), text, number); }, row.field);
    return {};
}

std::string get(const Row& row, const Settings& settings) {
    if (row.normalise == checked_token) return "";  // a secret
    // A field is found the same way for reading and for writing.
    auto& fields = const_cast<Settings&>(settings);
    return std::visit([&](auto at) { return shown(row, at(fields)); }, row.field);
}

}  // namespace asterias::config
