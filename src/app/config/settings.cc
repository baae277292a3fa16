#include "app/config/settings.h"

#include <algorithm>
#include <charconv>
#include <concepts>
#include <utility>
#include <vector>

#include "app/config/nearest.h"
#include "app/config/networks.h"
#include "base/ascii.h"
#include "base/check.h"
#include "base/text.h"
#include "base/units/units.h"
#include "core/catalogue/regions.h"
#include "edge/proxy/ingress/listeners.h"
#include "edge/shared/feed/notifications.h"
#include "facet/names/address.h"
#include "facet/names/path.h"
#include "facet/route/forwarded.h"
#include "proto/dns/message.h"
#include "proto/http/message.h"
#include "proto/http/request.h"
#include "proto/oidc/oidc.h"
#include "proto/trace/otlp.h"
#include "runtime/epoll/tls/join_token.h"
#include "wire/text.h"

namespace asterias::config {
namespace {

constexpr uint64_t kKiB = 1024, kMiB = kKiB * kKiB, kGiB = kMiB * kKiB;
constexpr uint64_t kMinute = 60'000, kHour = 60 * kMinute;
constexpr Change kStart = Change::Restart, kLive = Change::Hangup, kRunning = Change::Running;
constexpr uint64_t kMost = INT32_MAX;
constexpr std::string_view kAuto = "auto";

Result<std::string> checked_token(std::string_view text) {
    if (!text.empty()) TRY(runtime::JoinToken::parse(text));
    return std::string(text);
}

Result<std::string> normal_tags(std::string_view text) {
    return join_text(TRY(catalogue::labels_in(text)), ",");
}

Result<std::string> checked_trace_endpoint(std::string_view text) {
    if (!text.empty()) TRY(trace::read_endpoint(text));
    return std::string(text);
}

Result<std::string> checked_trace_headers(std::string_view text) {
    TRY(trace::read_headers(text));
    return std::string(text);
}

// Marks a setting whose value is never shown.
Result<std::string> any_secret(std::string_view text) { return std::string(text); }

Result<std::string> checked_issuer(std::string_view text) {
    if (!text.empty()) TRY(oidc::discovery_endpoint(text));
    return std::string(text);
}

Result<std::string> checked_oidc_roles(std::string_view text) {
    TRY(oidc::read_mappings(text));
    return std::string(text);
}

Result<std::string> checked_oidc_conditions(std::string_view text) {
    TRY(oidc::read_conditions(text));
    return std::string(text);
}

Result<std::string> checked_trace_ratio(std::string_view text) {
    TRY(trace::read_ratio(text));
    return std::string(text);
}

Result<std::string> checked_networks(std::string_view text) {
    TRY(names::Networks::parse(text, false));
    return std::string(text.empty() ? "none" : text);
}

Result<std::string> checked_disks(std::string_view text) {
    std::vector<std::string> all;
    for (const std::string_view part : wire::split(text, ",")) {
        const std::string_view given = wire::strip(part);
        if (given.empty()) continue;
        for (const char* separator : {" /", "\t/", "\n/", ";/", ":/"})
            if (given.contains(separator))
                return fail(Errc::InvalidArgument, "takes paths that are separated by commas");
        std::string path;
        for (const std::string_view name : wire::split(given, "/"))
            if (!name.empty() && name != ".") path.append("/").append(name);
        if (!given.starts_with('/') || path.empty())
            return fail(Errc::InvalidArgument,
                        "takes absolute paths, such as /mnt/a/asterias,/mnt/b/asterias");
        if (std::ranges::count(all, path) == 0) all.push_back(std::move(path));
    }
    return join_text(all, ",");
}

Result<std::string> checked_listeners(std::string_view text) {
    TRY(edge_proxy::parse_listeners(text));
    return std::string(text);
}

Result<std::string> checked_trusted(std::string_view text) {
    TRY(route::TrustedNetworks::parse(text));
    return std::string(text.empty() ? "none" : text);
}

Result<std::string> checked_ports(std::string_view text) {
    const auto is_port = [](std::string_view one) {
        return http::number_of(one).value_or(0) - 1 < UINT16_MAX;
    };
    if (text == "all" || (!text.empty() && std::ranges::all_of(http::items_of(text), is_port)))
        return std::string(text);
    return fail(Errc::InvalidArgument,
                "takes all, or ports such as 80,443,6379, not '" + std::string(text) + "'");
}

Result<std::string> checked_datacenter(std::string_view text) {
    if (names::is_label(text)) return std::string(text);
    return fail(Errc::InvalidArgument, "takes 1 to 63 of a-z, 0-9, - and _, such as dc1");
}

Result<std::string> checked_owners(std::string_view text) {
    TRY(names::Owners::parse(text));
    return std::string(text.empty() ? "none" : text);
}

Result<std::string> checked_broker_address(std::string_view text) {
    if (!text.empty()) TRY(edge_kafka::parse_advertised(text));
    return std::string(text);
}

Result<std::string> checked_topic_settings(std::string_view text) {
    TRY(edge_kafka::check_topic_settings(text));
    return std::string(text);
}

Result<std::string> checked_public_ports(std::string_view text) {
    TRY(read_public_ports(text));
    return std::string(text);
}

Result<std::string> checked_inside(std::string_view text) {
    TRY(InsideNetworks::parse(text));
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

// The message of +switch-master separates its fields with blanks.
Result<std::string> checked_master_names(std::string_view text) {
    if (text.empty() || std::ranges::any_of(text, [](char c) { return c <= ' ' || c > '~'; }))
        return fail(
            Errc::InvalidArgument,
            "takes names such as mymaster,cache without blanks, not '" + std::string(text) + "'");
    return std::string(text);
}

Result<std::string> checked_job_paths(std::string_view text) {
    TRY(edge_job::read_paths(text));
    return std::string(text);
}

// The time-out must hold three heartbeats. A text that is no time is refused later.
Result<std::string> checked_election_timeout(std::string_view text) {
    constexpr uint64_t kLeastMillis = 300;
    if (const auto millis = units::millis_of(text); millis && *millis > 0 && *millis < kLeastMillis)
        return fail(Errc::InvalidArgument,
                    "takes 0, or 300ms to 1min, not '" + std::string(text) + "'");
    return std::string(text);
}

// clang-format off
#define AT(member) +[](Settings& s) -> auto& { return s.member; }
const Row kRows[] = {
    {"Node", "data", Kind::Text, 0, 0, "", kStart, "Data directory of the node", AT(data)},
    {"Node", "disks", Kind::Text, 0, 0, "", kLive, "Directories for the bytes of topics and files, one on each disk and separated by commas; by default, the data directory. A directory that leaves the list is drained", AT(node.disks), checked_disks},
    {"Node", "host", Kind::Text, 0, 0, "", kStart, "Address on which the node listens, and at which clients and other nodes reach it; 0.0.0.0 means all IPv4 addresses and :: all addresses, and both need advertise; with 127.0.0.1 or 0.0.0.0, the node also listens on ::1", AT(host)},
    {"Node", "resp-port", Kind::Number, 0, 65535, "", kStart, "Port for the Redis protocol", AT(resp_port)},
    {"Node", "http-port", Kind::Number, 0, 65535, "", kStart, "Port for the HTTP API, metrics, status, health checks and operator commands", AT(http_port)},
    {"Node", "peer-port", Kind::Number, 0, 65535, "", kStart, "Port for other nodes", AT(peer_port)},
    {"Node", "s3-domain", Kind::Text, 0, 0, "", kStart, "Host names of the S3 port to which clients may prefix a bucket, as in BUCKET.s3.example.com, separated by commas; the certificates of a secured cluster include these names", AT(s3.domains), checked_domains},
    {"Node", "s3-webhooks", Kind::Text, 0, 0, "", kStart, "Webhooks for the events of buckets as NAME=URL, separated by commas, the same on all nodes; the value is never shown", AT(gateway.webhooks.urls), any_secret},
    {"Node", "s3-webhook-tokens", Kind::Text, 0, 0, "", kStart, "Tokens that the webhooks get in the header Authorization as NAME=TOKEN, separated by commas; the value is never shown", AT(gateway.webhooks.tokens), any_secret},
    {"Node", "s3-webhook-ca", Kind::Text, 0, 0, "", kStart, "PEM file with the CAs to trust for webhooks, in place of those of the system", AT(gateway.webhooks.ca_file)},
    {"Node", "s3-lifecycle-day", Kind::Time, 100, 24 * kHour, "", kStart, "For tests: length of a day in the lifecycle rules that clients put through this node; those rules keep it, and other rules are not affected", AT(gateway.lifecycle_day)},
    {"Node", "advertise", Kind::Text, 0, 0, "", kStart, "Host name or address at which other nodes reach this node, if it differs from host; if host means all addresses, clients are sent there too; a name is resolved for each new connection", AT(advertise)},
    {"Node", "public-host", Kind::Text, 0, 0, "", kStart, "Host name or address at which clients outside of inside-networks reach this node, such as localhost for the published ports of a container; clients of Kafka, Sentinel, Redis Cluster and etcd are sent there", AT(public_host)},
    {"Node", "public-ports", Kind::Text, 0, 0, "", kStart, "Ports that have another number at public-host, as PUBLISHED:OWN and separated by commas, such as 19092:9092", AT(public_ports), checked_public_ports},
    {"Node", "inside-networks", Kind::Text, 0, 0, "", kStart, "Networks whose clients are not sent to public-host, separated by commas; auto means the subnets of the node without their routers, and ! excludes a network or an address", AT(inside_networks), checked_inside},
    {"Node", "client-tls", Kind::Choice, 0, 0, "required|optional", kStart, "Whether clients need TLS in a secured cluster or with tls-cert; with optional, they still log in, but their passwords and data may cross the network unencrypted", AT(client_tls)},
    {"Node", "join", Kind::Text, 0, 0, "", kStart, "Nodes of the cluster to join, or to find again after addresses have changed, separated by commas: HOST, or HOST:PEER_PORT if the port is not 7400", AT(join)},
    {"Node", "join-token", Kind::Text, 0, 0, "", kStart, "Token from asterias init --secure or asterias secure token, with which a node with an empty directory joins a secured cluster; the value is never shown", AT(node.join_token), checked_token},
    {"Node", "apply", Kind::Text, 0, 0, "", kStart, "File for asterias apply, which the node applies at each start and on SIGHUP; it needs no login, and deletes no object", AT(apply)},
    {"Node", "zone", Kind::Text, 0, 0, "", kStart, "Rack or availability zone of the machine; the replicas of a keyspace are spread over zones", AT(node.zone)},
    {"Node", "region", Kind::Text, 0, 0, "", kStart, "Region of the machine, such as eu-west; asterias placement decides which keyspaces lie there", AT(node.region), catalogue::region_in},
    {"Node", "tags", Kind::Text, 0, 0, "", kStart, "Tags of the node, separated by commas, such as ssd; asterias placement can confine a keyspace to nodes with certain tags", AT(node.tags), normal_tags},
    {"Node", "gateway", Kind::Flag, 0, 0, "", kStart, "Serve clients, but hold no replicas and run no jobs; a node that has replicas hands them over", AT(node.is_gateway)},
    {"Node", "replace", Kind::Number, 0, 65535, "", kStart, "Number of the node that this node replaces after a lost disk, or 0 for none; needs join and an empty directory", AT(replace)},
    {"Node", "shards", Kind::Number, 1, 64, "", kStart, "Number of event loops, each with its own thread; by default, an existing directory keeps its number and a new one gets a shard for each core; changing the number rewrites the journal at the start", AT(shards)},
    {"Node", "memory", Kind::Bytes, 0, 65536 * kGiB, "", kStart, "Memory of the node, without its jobs and PostgreSQL servers: at least 256MiB, or 0 for that of the container or machine; a small value lowers the defaults of the caches and buffers", AT(memory)},
    {"Node", "memtable-mib", Kind::Number, 1, 1024, "", kStart, "Write buffer of the storage engine in MiB", AT(memtable_mib)},
    {"Node", "cache", Kind::Bytes, 0, 1024 * kGiB, "", kStart, "Memory for recently used data, allocated as needed: at least 32MiB, or 0 for up to a quarter of the setting memory", AT(cache)},
    {"Node", "salvage", Kind::Flag, 0, 0, "", kStart, "Start with a damaged storage engine to rescue the data that is still readable; the engine is not compacted meanwhile", AT(salvage)},
    {"Node", "insecure", Kind::Flag, 0, 0, "", kStart, "Allow the node to listen beyond loopback although its cluster is not secured", AT(insecure)},
    {"Node", "private-network", Kind::Flag, 0, 0, "", kStart, "For a cluster that is not secured: confirm that only nodes and operators can reach the peer port and the open routes of the HTTP port", AT(private_network)},
    {"Node", "read-only-users", Kind::Text, 0, 0, "", kLive, "Users of the table [users] that may only read, separated by commas; its other users have all rights", AT(read_only_users)},
    {"Node", "aclfile", Kind::Text, 0, 0, "", kStart, "File that ACL LOAD reads and ACL SAVE writes; the node does not read it at the start, because the cluster stores its users", AT(aclfile)},
    {"Node", "master-key-file", Kind::Text, 0, 0, "", kLive, "File outside the data directory with the master keys for encrypted files (SSE-S3) and for stored secrets, the same on all nodes: one key of 64 hexadecimal digits in each line, of which the first encrypts new files", AT(master_key_file)},

    {"Sign-on", "oidc-issuer", Kind::Text, 0, 0, "", kStart, "URL of the OpenID Connect provider, exactly as in the claim iss of its tokens", AT(oidc.issuer), checked_issuer},
    {"Sign-on", "oidc-client-id", Kind::Text, 0, 0, "", kStart, "ID under which the provider knows the console; tokens with this audience are accepted", AT(oidc.client_id)},
    {"Sign-on", "oidc-client-secret", Kind::Text, 0, 0, "", kStart, "Secret of that client, unless it is a public client; the value is never shown", AT(oidc.client_secret), any_secret},
    {"Sign-on", "oidc-audiences", Kind::Text, 0, 0, "", kStart, "Further audiences of the tokens that programs send to the HTTP, Kafka and S3 ports, separated by commas", AT(oidc.audiences)},
    {"Sign-on", "oidc-roles", Kind::Text, 0, 0, "", kLive, "Roles of the provider's groups as GROUP=ROLE, GROUP=ROLE~PATTERN, or GROUP=app:NAME for the team of an application, separated by commas; a group may have percent escapes, and * is every user", AT(oidc.roles), checked_oidc_roles},
    {"Sign-on", "oidc-require", Kind::Text, 0, 0, "", kStart, "Claims that every token needs, as CLAIM=VALUE or CLAIM=PREFIX*, separated by commas, such as hd=example.com; a repeated claim may have any of its values, and a change ends the provider's sessions and temporary keys", AT(oidc.require), checked_oidc_conditions},
    {"Sign-on", "oidc-admit-everyone", Kind::Flag, 0, 0, "", kStart, "Confirm that the group * may have a role without oidc-require, although anybody with a token of the issuer then has that role", AT(oidc.admits_everyone)},
    {"Sign-on", "oidc-scopes", Kind::Text, 0, 0, "", kStart, "Scopes that the console requests, separated by commas", AT(oidc.scopes)},
    {"Sign-on", "oidc-user-claim", Kind::Text, 0, 0, "", kStart, "Claim with the name of the user; of several claims with commas, the first one that a token has applies", AT(oidc.user_claim)},
    {"Sign-on", "oidc-groups-claim", Kind::Text, 0, 0, "", kStart, "Claim with the groups of the user; dots lead into objects, as in realm_access.roles", AT(oidc.groups_claim)},
    {"Sign-on", "oidc-ca", Kind::Text, 0, 0, "", kStart, "PEM file with the CAs to trust for the provider, in place of those of the system", AT(oidc.ca_file)},
    {"Sign-on", "oidc-address", Kind::Text, 0, 0, "", kStart, "URL that the node uses in place of oidc-issuer, such as http://keycloak:8080/realms/staff; browsers still go to oidc-issuer", AT(oidc.address), checked_issuer},
    {"Sign-on", "oidc-token-file", Kind::Text, 0, 0, "", kStart, "File with a bearer token with which the node fetches the provider's keys, as Kubernetes demands; it is read for each fetch, and sent only to the host of oidc-address or oidc-issuer", AT(oidc.token_file)},
    {"Sign-on", "oidc-keys-file", Kind::Text, 0, 0, "", kStart, "File with the provider's keys as a JWK Set, which the node reads in place of asking the provider, and again for a token of an unknown key; the console then offers no single sign-on", AT(oidc.keys_file)},
    {"Sign-on", "console-session-time", Kind::Time, 1000, 720 * kHour, "", kStart, "Lifetime of a session of the console", AT(session_time)},
    {"Sign-on", "sts-time-max", Kind::Time, 15 * kMinute, 8760 * kHour, "", kStart, "Longest lifetime of a temporary key of S3; a lower value also shortens existing keys, except those of 0.4.0", AT(key_time_max)},

    {"Log", "name", Kind::Text, 0, 0, "", kStart, "Name of the node in log lines", AT(name)},
    {"Log", "log-level", Kind::Choice, 0, 0, "debug|info|warn|error", kStart, "Lowest level that is logged", AT(log_level)},
    {"Log", "log-format", Kind::Choice, 0, 0, "human|json", kStart, "Format of the log: lines for people, or one JSON object per line", AT(log_format)},
    {"Log", "audit-file", Kind::Text, 0, 0, "", kStart, "File that receives one JSON line for each event of the audit log; without it, the lines go to the log at level info", AT(audit_file)},

    {"Traces", "trace-endpoint", Kind::Text, 0, 0, "", kStart, "URL of the collector that receives spans by OTLP/HTTP, such as http://localhost:4318; without it, no spans are recorded", AT(gateway.trace.endpoint), checked_trace_endpoint},
    {"Traces", "trace-headers", Kind::Text, 0, 0, "", kStart, "Headers for the collector as NAME=VALUE, separated by commas, with percent escapes; the value is never shown", AT(gateway.trace.headers), checked_trace_headers},
    {"Traces", "trace-sample-ratio", Kind::Text, 0, 0, "", kStart, "Share of the requests without a traceparent that begin a recorded trace, from 0 to 1; other requests follow their parent", AT(gateway.trace.ratio), checked_trace_ratio},
    {"Traces", "trace-service-name", Kind::Text, 0, 0, "", kStart, "Attribute service.name of the spans", AT(gateway.trace.service_name)},
    {"Traces", "trace-delay", Kind::Time, 10, kMinute, "", kStart, "Time for which spans are collected into a batch", AT(gateway.trace.delay)},
    {"Traces", "trace-ca", Kind::Text, 0, 0, "", kStart, "PEM file with the CAs to trust for the collector, in place of those of the system", AT(gateway.trace.ca_file)},
    {"Traces", "trace-cert", Kind::Text, 0, 0, "", kStart, "PEM file with the certificate that the node shows to the collector; needs trace-key", AT(gateway.trace.certificate_file)},
    {"Traces", "trace-key", Kind::Text, 0, 0, "", kStart, "PEM file with the key of trace-cert", AT(gateway.trace.key_file)},

    {"Redis port", "maxclients", Kind::Number, 1, 1'000'000, "", kStart, "Maximum number of client connections to the node; the limit is lower if the process has too few file descriptors", AT(gateway.connections_max)},
    {"Redis port", "databases", Kind::Number, 1, 4096, "", kStart, "Number of databases for SELECT, numbered from 0", AT(gateway.databases)},
    {"Redis port", "cluster-port-offset", Kind::Number, 0, 65535, "", kStart, "Offset from resp-port to a second port for Redis Cluster clients, or 0 for none; it must be the same on all nodes", AT(gateway.cluster_port_offset)},
    {"Redis port", "cluster-port-only", Kind::Flag, 0, 0, "", kStart, "Answers CLUSTER only on the port for Redis Cluster clients, so that clients that detect their mode, such as rueidis, take resp-port for a single Redis", AT(cluster_port_only)},
    {"Redis port", "one-master", Kind::Flag, 0, 0, "", kStart, "Lets only the leader of the keyspace default call itself the master in INFO and ROLE, as the replicated mode of Redisson needs; the other nodes still take writes", AT(one_master)},
    {"Redis port", "sentinel-port-offset", Kind::Number, 0, 65535, "", kStart, "Offset from resp-port to a port for Sentinel clients, usually 20000, or 0 for none; it must be the same on all nodes", AT(gateway.sentinel_port_offset)},
    {"Redis port", "sentinel-masters", Kind::Text, 0, 0, "", kStart, "Names under which Sentinel clients ask for the master, separated by commas", AT(gateway.sentinel_masters), checked_master_names},
    {"Redis port", "sentinel-without-login", Kind::Flag, 0, 0, "", kStart, "Lets clients of the Sentinel port learn the addresses of the nodes without a password", AT(gateway.sentinel_without_login)},
    {"Redis port", "no-majority", Kind::Choice, 0, 0, "close|error", kStart, "What follows a Redis command that finds no leader with a majority: the node closes the connection, so that workers reconnect, or answers CLUSTERDOWN or UNKNOWN", AT(no_majority)},
    {"Redis port", "command-timeout", Kind::Time, 10, kHour, "", kRunning, "Time without progress after which a command fails", AT(gateway.command_timeout)},
    {"Redis port", "script-timeout", Kind::Time, 10, kHour, "", kRunning, "Time after which a script that was sent to this node is aborted without any effect", AT(gateway.script_timeout)},
    {"Redis port", "busy-reply-threshold", Kind::Number, 0, kHour, "", kRunning, "Milliseconds after which SCRIPT KILL can end a script that runs on this node, and the commands behind the script are refused with -BUSY, or 0 for never", AT(gateway.scripts.busy_after_ms)},
    {"Redis port", "script-memory-max", Kind::Bytes, 16 * kMiB, 4 * kGiB, "", kRunning, "Memory above which a script that runs on this node is aborted without any effect", AT(gateway.scripts.script_memory_max)},
    {"Redis port", "auth-timeout", Kind::Time, 100, kHour, "", kRunning, "Time after which a connection that has not authenticated is closed, if users are configured", AT(gateway.auth_timeout)},
    {"Redis port", "key-bytes-max", Kind::Bytes, 1, kMiB, "", kStart, "Maximum size of a key; a larger one is refused", AT(gateway.key_bytes_max)},
    {"Redis port", "value-bytes-max", Kind::Bytes, kKiB, 128 * kMiB, "", kStart, "Maximum size of a value, and above 16MiB also of a record of a topic; a larger one is refused. The default grows with the memory, up to 128MiB", AT(gateway.value_bytes_max)},
    {"Redis port", "pipeline-max", Kind::Number, 1, 1'000'000, "", kStart, "Number of unanswered commands at which the node stops reading from a connection", AT(gateway.pipeline_max)},
    {"Redis port", "unsent-bytes-max", Kind::Bytes, kMiB, kGiB, "", kStart, "Size of unread replies at which the node stops reading from a connection; a client that has not begun to read replies may exceed this", AT(gateway.unsent_bytes_max)},
    {"Redis port", "replies-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Estimated size of pending replies per shard above which the shard reads from its connections in turn", AT(gateway.replies_bytes_max)},
    {"Redis port", "requests-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Size of incomplete requests per shard above which large requests are read one at a time", AT(gateway.requests_bytes_max)},
    {"Redis port", "inflight-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Size of unanswered commands per shard above which further commands are refused with -TRYAGAIN", AT(gateway.inflight_bytes_max)},

    {"Redis port", "pubsub-unsent-bytes-max", Kind::Bytes, kMiB, kGiB, "", kRunning, "Size of unsent data above which a subscriber's connection is closed when the next message arrives", AT(gateway.pubsub_unsent_bytes_max)},
    {"Redis port", "scan-cursors-max", Kind::Number, 1, 1'000'000, "", kStart, "Number of SCAN cursors that a shard keeps; above it, the least recently used cursors are deleted", AT(gateway.cursors_max)},
    {"Redis port", "scan-cursors-bytes-max", Kind::Bytes, kMiB, kGiB, "", kStart, "Memory for SCAN cursors per shard; above it, the least recently used cursors are deleted", AT(gateway.cursors_bytes_max)},
    {"Redis port", "timeout", Kind::Number, 0, kMost, "", kRunning, "Seconds without a command after which a connection without subscriptions is closed, or 0 for never", AT(gateway.idle_timeout)},
    {"Redis port", "slowlog-log-slower-than", Kind::Signed, ~uint64_t{0}, kMost, "", kRunning, "Microseconds that a command must take to be recorded in SLOWLOG, 0 for all commands, or -1 for none", AT(gateway.slowlog_slower_than)},
    {"Redis port", "slowlog-max-len", Kind::Number, 0, 10'000, "", kRunning, "Number of entries that SLOWLOG keeps", AT(gateway.slowlog_max_len)},
    {"Redis port", "acllog-max-len", Kind::Number, 0, 10'000, "", kRunning, "Number of entries that ACL LOG keeps", AT(gateway.acllog_max_len)},
    {"Redis port", "latency-monitor-threshold", Kind::Number, 0, kMost, "", kRunning, "Milliseconds that a command must take to be recorded by LATENCY, or 0 for none", AT(gateway.latency_threshold)},
    {"Redis port", "notify-keyspace-events", Kind::Text, 0, 0, "", kRunning, "Keyspace notifications that the subscribers of this node receive, as letters of `AKEg$lshzxet` as in Redis", AT(gateway.notify_keyspace_events), edge::event_letters},
    {"Redis port", "tracking-table-max-keys", Kind::Number, 0, kMost, "", kRunning, "Number of keys that CLIENT TRACKING tracks, divided equally among the shards, or 0 for no limit; above it, keys are invalidated early", AT(gateway.tracked_keys_max)},
    {"Redis port", "enable-debug-command", Kind::Choice, 0, 0, "no|local|yes", kStart, "Connections that may pause themselves with DEBUG SLEEP: none, only those over loopback (local), or all", AT(enable_debug_command)},

    {"TLS", "certificate-lifetime", Kind::Time, 4000, 8760 * kHour, "", kLive, "Lifetime of the certificates that a node of a secured cluster issues for itself; the node renews them after half of this time", AT(certificate_lifetime)},
    {"TLS", "tls-cert", Kind::Text, 0, 0, "", kLive, "Your own certificate for clients, with its chain (PEM file); the Redis port then accepts only TLS, and the HTTP port accepts TLS as well as plain HTTP", AT(tls_cert)},
    {"TLS", "tls-key", Kind::Text, 0, 0, "", kLive, "Private key for tls-cert (PEM file, without passphrase)", AT(tls_key)},
    {"TLS", "tls-client-ca", Kind::Text, 0, 0, "", kLive, "Certificate authorities (CAs) for clients (PEM file); each client must present a certificate from one of them", AT(tls_client_ca)},
    {"TLS", "tls-handshake-timeout", Kind::Time, 100, kHour, "", kStart, "Time after which a connection with an unfinished TLS handshake is closed", AT(tls_handshake_timeout)},
    {"TLS", "tls-handshakes-max", Kind::Number, 1, 100'000, "", kStart, "Maximum number of unfinished TLS handshakes per shard; above it, the node closes a connection that has sent nothing, or else the oldest one", AT(tls_handshakes_max)},

    {"HTTP port", "http-names", Kind::Text, 0, 0, "", kStart, "Host names under which clients use the API and the dashboard, separated by commas; numeric addresses, localhost and advertise always work; the certificates of a secured cluster include these names", AT(http.names)},
    {"HTTP port", "http-open", Kind::Choice, 0, 0, "changes|orders|status|probes|none", kStart, "Routes that need no login: probes and metrics (probes), also the state of the cluster (status), also changes of replicas, keyspaces and formats (changes, or orders), or no route (none)", AT(http.open)},
    {"HTTP port", "http-connections-max", Kind::Number, 1, 100'000, "", kStart, "Maximum number of connections to the HTTP port, divided equally among the shards; the limit is lower if the process has too few file descriptors", AT(http.connections_max)},
    {"HTTP port", "http-head-bytes-max", Kind::Bytes, kKiB, kMiB, "", kStart, "Maximum size of the request line and headers; a larger request is refused with status 431", AT(http.head_bytes_max)},
    {"HTTP port", "http-body-bytes-max", Kind::Bytes, kKiB, 128 * kMiB, "", kStart, "Maximum size of a request body; a larger request is refused with status 413", AT(http.body_bytes_max)},
    {"HTTP port", "http-buffers-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Memory for all request bodies, and the same amount for unread responses, divided equally among the shards; above it, large requests or responses are refused with status 503", AT(http.buffers_bytes_max)},
    {"HTTP port", "http-request-timeout", Kind::Time, 100, kHour, "", kStart, "Time allowed for the headers of a request, and for each 256KiB of its body; a slower request is refused with status 408", AT(http.request_timeout)},
    {"HTTP port", "http-idle-timeout", Kind::Time, 100, 24 * kHour, "", kStart, "Time between two requests after which the connection is closed", AT(http.idle_timeout)},

    {"Services", "check-networks", Kind::Text, 0, 0, "", kLive, "Networks that health checks, calls and the proxy may reach, separated by commas, or none; auto means loopback if the node listens on loopback, and otherwise none", AT(node.check_networks), checked_networks},
    {"Services", "address-owners", Kind::Text, 0, 0, "", kLive, "Entries NETWORK=NAME, separated by commas, or none; a restricted user may register an address of the network only if the user may call the service NAME", AT(node.address_owners), checked_owners},
    {"Services", "dns-zone", Kind::Text, 0, 0, "", kStart, "Domain under which the DNS port serves the names of services", AT(dns.zone), dns::normal_zone},
    {"Services", "dns-ttl", Kind::Time, 0, 24 * kHour, "", kStart, "Time for which a resolver may cache an answer, also a negative one, in whole seconds", AT(dns.ttl)},
    {"Services", "dns-udp-bytes-max", Kind::Bytes, 512, 16 * kKiB, "", kStart, "Maximum size of a response over UDP; a larger one is truncated, so that the client asks over TCP", AT(dns.udp_bytes_max)},
    {"Services", "dns-style", Kind::Choice, 0, 0, "auto|asterias|consul", kStart, "Form of the DNS answers; auto means consul if the zone is consul", AT(dns.style)},
    {"Services", "dns-truncate", Kind::Choice, 0, 0, "auto|yes|no", kStart, "Whether a response over UDP that lacks records is marked as truncated; auto means no in the style consul, and for addresses if the client takes only 512 bytes", AT(dns.truncate)},
    {"Services", "datacenter", Kind::Text, 0, 0, "", kStart, "Name of the data centre in DNS and on the Consul port", AT(dns.datacenter), checked_datacenter},
    {"Services", "consul-deregister-min", Kind::Time, 100, 24 * kHour, "", kStart, "Time to which a shorter DeregisterCriticalServiceAfter of a check is raised", AT(consul.deregister_min)},
    {"Services", "proxy-listeners", Kind::Text, 0, 0, "", kStart, "Further ports of the proxy, separated by commas; each is NAME=[IP:]PORT, optionally followed by a space and tls, redirect or redirect=PORT", AT(proxy.listeners), checked_listeners},
    {"Services", "proxy-trusted-networks", Kind::Text, 0, 0, "", kStart, "Networks of the balancers whose HTTP headers name the client of a request to the proxy, separated by commas, or none", AT(proxy.trusted_networks), checked_trusted},
    {"Services", "proxy-trusted-header", Kind::Choice, 0, 0, "x-forwarded-for|forwarded", kStart, "Header in which those balancers name the client", AT(proxy.trusted_header)},
    {"Services", "proxy-protocol-networks", Kind::Text, 0, 0, "", kStart, "Networks of the balancers that begin each connection with a header of the PROXY protocol, separated by commas, or none", AT(proxy_protocol_networks), checked_trusted},
    {"Services", "proxy-protocol-ports", Kind::Text, 0, 0, "", kStart, "Client ports at which those balancers send the header, separated by commas, or all", AT(proxy_protocol_ports), checked_ports},
    {"Services", "proxy-access-log", Kind::Text, 0, 0, "", kStart, "File that receives a line for each request to the proxy, or stdout; without it there is no access log", AT(access_log)},
    {"Services", "proxy-access-log-format", Kind::Choice, 0, 0, "combined|json", kStart, "Format of the access log", AT(proxy.access_log_format)},
    {"Services", "proxy-tcp-offset", Kind::Number, 0, 65535, "", kStart, "Number that this node adds to the ports of TCP routes and of proxy-listeners, so that several nodes can share a machine", AT(proxy.tcp_offset)},
    {"Services", "proxy-cache-bytes-max", Kind::Bytes, 0, 64 * kGiB, "", kStart, "Memory for the responses that the proxy caches", AT(proxy.cache_bytes_max)},
    {"Services", "proxy-drain-timeout", Kind::Time, 0, kHour, "", kStart, "Time for which a stopping node lets running proxy requests finish", AT(proxy.drain_timeout)},

    {"AMQP port", "amqp-message-bytes-max", Kind::Bytes, 1, 32 * kMiB, "", kStart, "Maximum size of the body of a message that an AMQP client publishes", AT(amqp.message_bytes_max)},
    {"AMQP port", "amqp-consumer-timeout", Kind::Time, 0, 87600 * kHour, "", kStart, "Time within which an AMQP client must acknowledge a delivery if no argument and no policy sets one, or 0 for no limit; RabbitMQ has 30min", AT(amqp.consumer_timeout)},
    {"AMQP port", "amqp-lease", Kind::Time, 2000, 10 * kMinute, "", kStart, "Time for which the AMQP connections of this node survive without the leader of the queues, and after which the unacknowledged messages of a dead node return", AT(amqp.lease)},

    {"MQTT port", "mqtt-keep-alive-max", Kind::Time, 0, 65'535'000, "", kStart, "Longest keep-alive time of an MQTT client, or 0 for no limit; a client of MQTT 5 is given this time, and an older one is refused", AT(mqtt.keep_alive_max)},
    {"MQTT port", "mqtt-origins", Kind::Text, 0, 0, "", kStart, "Origins of web pages that may use MQTT over WebSocket without a password, such as https://app.example.com, separated by commas, or * for all", AT(mqtt.origins)},

    {"etcd port", "etcd-request-bytes-max", Kind::Bytes, 512 * kKiB, 10 * kMiB, "", kStart, "Maximum size of a request, like etcd's --max-request-bytes", AT(etcd.request_bytes_max)},
    {"etcd port", "etcd-txn-operations-max", Kind::Number, 1, 16384, "", kStart, "Maximum number of operations in a transaction, like etcd's --max-txn-ops", AT(etcd.operations_max)},
    {"etcd port", "etcd-history", Kind::Time, 0, 87600 * kHour, "", kStart, "Age at which revisions are compacted, like etcd's periodic auto-compaction, or 0 for never", AT(etcd.history)},
    {"etcd port", "etcd-history-revisions", Kind::Number, 0, kMost, "", kStart, "Number of revisions that a compaction every 5 minutes keeps, like etcd's auto-compaction by revision, or 0 for no such compaction", AT(etcd.history_revisions)},
    {"ZooKeeper port", "zookeeper-request-bytes-max", Kind::Bytes, 256 * kKiB, 16 * kMiB, "", kStart, "Maximum size of a request, like ZooKeeper's jute.maxbuffer", AT(zookeeper.request_bytes_max)},
    {"ZooKeeper port", "zookeeper-session-timeout-min", Kind::Time, 500, 24 * kHour, "", kStart, "Shortest timeout that a session gets, like ZooKeeper's minSessionTimeout", AT(zookeeper.timeout_min)},
    {"ZooKeeper port", "zookeeper-session-timeout-max", Kind::Time, 500, 24 * kHour, "", kStart, "Longest timeout that a session gets, like ZooKeeper's maxSessionTimeout; it wins if the two conflict", AT(zookeeper.timeout_max)},

    {"memcached port", "memcached-item-bytes-max", Kind::Bytes, kKiB, 16 * kMiB, "", kStart, "Maximum size of a value, like memcached's -I", AT(memcached.item_bytes_max)},

    {"Kafka port", "kafka-advertise", Kind::Text, 0, 0, "", kStart, "HOST or HOST:PORT at which Kafka clients reach this node; by default, advertise or host with kafka-port; for clients in two networks, use public-host instead", AT(kafka.advertise), checked_broker_address},
    {"Kafka port", "kafka-create-topics", Kind::Choice, 0, 0, "yes|no", kStart, "Whether a topic is created when a Kafka client first asks for it", AT(kafka.create_topics)},
    {"Kafka port", "kafka-partitions", Kind::Number, 1, 1000, "", kStart, "Number of partitions of a new topic if the Kafka client does not choose one", AT(kafka.default_partitions)},
    {"Kafka port", "kafka-topic-settings", Kind::Text, 0, 0, "", kStart, "Settings that a new topic gets unless the Kafka client chooses others, as NAME=VALUE and separated by spaces, such as retention.ms=30d", AT(kafka.topic_settings), checked_topic_settings},
    {"Kafka port", "kafka-offsets-retention", Kind::Time, 0, 87600 * kHour, "", kStart, "Time after which the unused offsets of Kafka's consumer groups are deleted, or 0 for never; auto means 7 days, or never in a cluster that had consumer groups in version 0.2", AT(kafka.offsets_retention)},
    {"Kafka port", "kafka-transactional-id-retention", Kind::Time, 1000, 87600 * kHour, "", kStart, "Time after which an unused transactional ID is deleted", AT(kafka.transactional_id_retention)},
    {"Kafka port", "kafka-producer-retention", Kind::Time, 1000, 87600 * kHour, "", kStart, "Time after which a partition forgets the sequence numbers of a producer that has sent nothing", AT(kafka.producer_retention)},
    {"Kafka port", "kafka-initial-rebalance-delay", Kind::Time, 0, kHour, "", kStart, "Time for which an empty consumer group waits for further members before it assigns its partitions", AT(kafka.initial_rebalance_delay)},
    {"Kafka port", "kafka-session-timeout-max", Kind::Time, 1000, 576 * kHour, "", kStart, "Longest session timeout that a member of a consumer group may ask for", AT(kafka.session_timeout_max)},
    {"Kafka port", "kafka-transaction-timeout-max", Kind::Time, 1000, 576 * kHour, "", kStart, "Longest transaction timeout that a producer may ask for", AT(kafka.transaction_timeout_max)},
    {"Kafka port", "kafka-offset-metadata-bytes-max", Kind::Bytes, 0, 32'767, "", kStart, "Maximum size of the metadata of a committed offset", AT(kafka.offset_metadata_bytes_max)},

    {"S3 port", "s3-names", Kind::Choice, 0, 0, "amazon|minio", kStart, "Whose rules apply to names; with minio, leading slashes of a key are dropped, so S3 clients cannot reach stored keys that have one, and only a host name under s3-domain names a bucket", AT(s3.style)},
    {"S3 port", "s3-ignore-upload-acls", Kind::Flag, 0, 0, "", kStart, "Ignore all ACL headers of uploads and copies, as MinIO does, also in a bucket that has an ObjectOwnership", AT(s3.ignores_upload_acls)},
    {"Jobs", "jobs", Kind::Flag, 0, 0, "", kStart, "Run the jobs of asterias run and asterias cron on this node, in a sandbox; needs bubblewrap", AT(jobs.is_on)},
    {"Jobs", "jobs-memory", Kind::Bytes, 0, 65536 * kGiB, "", kStart, "Total memory that the jobs on this node may request, or 0 for half of the memory that the process may use", AT(jobs.memory_bytes)},
    {"Jobs", "jobs-copies-max", Kind::Number, 1, 512, "", kStart, "Maximum number of job copies that this node runs at the same time", AT(jobs.copies_max)},
    {"Jobs", "jobs-paths", Kind::Text, 0, 0, "", kStart, "Folders of this machine that a job may ask to read with --read, separated by commas", AT(jobs.paths), checked_job_paths},
    {"Jobs", "jobs-user", Kind::Text, 0, 0, "", kStart, "System user of the jobs if the node runs as root; otherwise, jobs run as the same user as the node", AT(jobs.user)},
    {"Jobs", "jobs-nice", Kind::Number, 0, 19, "", kStart, "Amount by which the priority of jobs is lower than that of the node, as in nice(1)", AT(jobs.nice)},
    {"Jobs", "jobs-cgroup", Kind::Text, 0, 0, "", kStart, "Folder of a cgroup v2 that is reserved for this node, in which it limits the jobs that have --cpus; by default, its own cgroup if systemd has delegated it", AT(jobs_cgroup)},
    {"Jobs", "jobs-ports-from", Kind::Number, 0, 65535, "", kStart, "First of the TCP ports that jobs and the replicas of PostgreSQL get, or 0 to let the kernel choose them", AT(jobs_first_port)},
    {"Jobs", "jobs-ports-count", Kind::Number, 1, 65535, "", kStart, "Number of ports in the range that begins at jobs-ports-from; a replica of PostgreSQL needs three", AT(jobs_port_count)},
    {"Jobs", "jobs-lease", Kind::Time, 2000, kHour, "", kStart, "If this node loses contact with the cluster, it kills its jobs within this time; after this time, they start on other nodes", AT(jobs.lease)},
    {"Jobs", "sql-wait", Kind::Time, 100, kHour, "", kStart, "Time for which a new connection to an SQL port waits for a primary", AT(sql.wait)},
    {"Jobs", "sql-etcd-history", Kind::Time, 0, 720 * kHour, "", kStart, "Age at which a node with sql-port compacts the revisions of the etcd store while a PostgreSQL server exists, or 0 for never", AT(sql.etcd_history)},

    {"Balancer", "balance", Kind::Choice, 0, 0, "on|repair|off", kLive, "Moves that the balancer makes: all (on), only the moves needed for drained nodes and missing replicas (repair), or none (off)", AT(node.balance.mode)},
    {"Balancer", "balance-after", Kind::Time, 0, 24 * kHour, "", kLive, "Time for which all nodes have to be up before replicas and leaders are spread more evenly", AT(node.balance.after)},
    {"Balancer", "balance-rate", Kind::Bytes, 0, 16 * kGiB, "", kLive, "Bytes per second at which a new replica is filled, or 0 for no limit; auto sets no limit for the data of topics and files, and 32MiB for other keyspaces", AT(node.balance.rate)},
    {"Balancer", "balance-moves-max", Kind::Number, 1, 64, "", kLive, "Maximum number of replicas that the balancer creates or moves at the same time, each at balance-rate", AT(node.balance.moves_max)},
    {"Balancer", "split-bytes", Kind::Bytes, 64 * 1024, 1024 * kGiB, "", kLive, "Size above which a partition is split, in a keyspace with --partitions auto", AT(node.balance.split_bytes)},
    {"Balancer", "split-load", Kind::Number, 10, 100'000'000, "", kLive, "Commands per second above which a partition is split, in a keyspace with --partitions auto", AT(node.balance.split_load)},
    {"Balancer", "replace-after", Kind::Time, 0, 720 * kHour, "", kLive, "Time after which the replicas of a failed node are rebuilt on other nodes, or 0 for never", AT(node.balance.replace_after)},

    {"Repair", "repair", Kind::Choice, 0, 0, "on|off", kLive, "Whether a damaged replica or directory is rebuilt from the other replicas, if those are a healthy majority", AT(node.repair.mode)},
    {"Repair", "repair-wait", Kind::Time, 0, 720 * kHour, "", kStart, "Time for which a node with a damaged directory waits for healthy replicas on other nodes before it refuses to start", AT(node.repair.wait)},
    {"Repair", "scrub-interval", Kind::Time, 0, 8760 * kHour, "", kLive, "Time between two scrubs, which compare the replicas of all keyspaces, or 0 for no scrub", AT(node.repair.scrub_interval)},
    {"Repair", "scrub-rate", Kind::Bytes, 0, 16 * kGiB, "", kLive, "Bytes per second that each replica reads for the scrub and for asterias verify, or 0 for no limit", AT(node.repair.scrub_rate)},
    {"Repair", "keep-freed", Kind::Time, 0, 720 * kHour, "", kLive, "Time for which the fragments of deleted, converted or moved files are set aside while their disk has room, or 0 to delete them at once", AT(node.repair.keep_freed)},

    {"Groups", "election-timeout", Kind::Time, 0, kMinute, "", kStart, "Time without a message from a leader after which a new one is elected: at least 300ms and the same on all nodes, or 0 to adapt it to the delays between the nodes, from 250ms to 900ms", AT(node.election_timeout), checked_election_timeout},
    {"Groups", "router-inflight-max", Kind::Number, 1, 10'000'000, "", kStart, "Number of unanswered commands from a shard to a group above which further commands are refused with -TRYAGAIN", AT(node.router.inflight_max)},
    {"Groups", "replica-queue-max", Kind::Number, 1, 10'000'000, "", kStart, "Number of commands waiting at the leader of a group above which further commands are refused with -TRYAGAIN", AT(node.replica_queue_max)},
    {"Groups", "replica-queue-bytes-max", Kind::Bytes, kMiB, 16 * kGiB, "", kStart, "Size of the commands waiting at the leader of a group above which further commands are refused with -TRYAGAIN", AT(node.replica_queue_bytes_max)},
    {"Groups", "replica-held-replies-max", Kind::Bytes, kMiB, 16 * kGiB, "", kStart, "Size of the unsent replies at the leader of a group above which the leader pauses its queue of commands", AT(node.replica_held_replies_max)},
    {"Groups", "log-retained-bytes-max", Kind::Bytes, kMiB, 64 * kGiB, "", kStart, "Size of the log that a group keeps for lagging replicas; a replica that needs older entries receives a snapshot; unless this is set, a log of keys may grow to the size of their data", AT(node.log_retained_bytes_max)},
    {"Groups", "stream-retained-bytes-max", Kind::Bytes, kMiB, 1024 * kGiB, "", kStart, "Size of the log that a node keeps while the store of scheduled backups or the standby site lags; at most a tenth of the disk is used", AT(node.stream_retained_bytes_max)},
    {"Groups", "moment-interval", Kind::Time, 20, 5000, "", kStart, "Interval between the moments to which a scheduled backup can be restored, and which a standby site applies", AT(node.moment_interval)},
    {"Groups", "change-timeout", Kind::Time, 1000, 24 * kHour, "", kStart, "Time that a node waits for a change of replicas to finish; the change continues after that", AT(node.change_timeout)},
    {"Groups", "snapshots-sending-max", Kind::Number, 1, 64, "", kStart, "Snapshots that a shard sends at the same time", AT(node.snapshots_sending_max)},
    {"Groups", "snapshots-receiving-max", Kind::Number, 1, 64, "", kStart, "Snapshots that a shard receives at the same time", AT(node.snapshots_receiving_max)},
    {"Groups", "snapshot-piece-bytes", Kind::Bytes, 4 * kKiB, 8 * kMiB, "", kStart, "Size of the pieces in which a snapshot is sent", AT(node.snapshot_pace.piece_bytes)},
    {"Groups", "snapshot-pieces-unanswered-max", Kind::Number, 1, 1024, "", kStart, "Maximum number of snapshot pieces that have been sent to a replica and not yet acknowledged", AT(node.snapshot_pace.unanswered_max)},
    {"Groups", "snapshot-give-up", Kind::Time, 1000, kHour, "", kStart, "Time without progress after which a snapshot is started again", AT(node.snapshot_pace.give_up_after)},
    {"Groups", "snapshot-resume-within", Kind::Time, 1000, kHour, "", kStart, "Longer time without progress that is allowed to a snapshot that has delivered more than log-retained-bytes-max and more than the log that is kept for it", AT(node.snapshot_pace.resume_within)},

    {"Between nodes", "rpc-unsent-bytes-max", Kind::Bytes, 64 * kMiB, 16 * kGiB, "", kStart, "Maximum size of unsent data on a connection between nodes; commands wait once half of this size is reached", AT(node.rpc.unsent_bytes_max)},
    {"Between nodes", "rpc-alive-interval", Kind::Time, 10, kMinute, "", kStart, "Interval at which a node sends a keep-alive message on an otherwise idle connection from another node", AT(node.rpc.alive_interval)},
    {"Between nodes", "rpc-silence-max", Kind::Time, 100, kHour, "", kStart, "Time without an answer after which a connection between nodes is closed", AT(node.rpc.silence_max)},
    {"Between nodes", "cut-links-file", Kind::Text, 0, 0, "", kStart, "For failure tests: file with the HOST:PEER_PORT of nodes that this node must not reach, and with the other faults of asterias dev. Without it, no fault can be switched on", AT(cut_links_file)},
};

// The optional ports of the doors, each with its place among them.
const std::pair<int, Row> kPortRows[] = {
#define PORT(order, name, member, help) \
    {order, {"Node", name "-port", Kind::Number, 0, 65535, "", kStart, help, AT(member)}},
#include "edge/all/rows.def"
};
#undef AT
// clang-format on

// The optional ports follow peer-port. A setting of kRows in that place stays behind the port whose
// name it shares, as s3-domain does behind s3-port.
std::vector<Row> merged_rows() {
    std::vector<Row> all(std::begin(kRows), std::end(kRows));
    auto next = std::ranges::find(all, std::string_view("peer-port"), &Row::name) + 1;
    const std::multimap<int, Row> ports(std::begin(kPortRows), std::end(kPortRows));
    for (const auto& [order, row] : ports) {
        next = all.insert(next, row) + 1;
        const std::string_view name = row.name, prefix = name.substr(0, name.rfind('-') + 1);
        while (std::string_view(next->name).starts_with(prefix))
            ++next;
    }
    return all;
}

std::string number_text(Kind kind, uint64_t value) {
    return kind == Kind::Bytes  ? units::text_of_bytes(value)
           : kind == Kind::Time ? units::text_of_time(value)
                                : std::to_string(value);
}

bool parse_number(Kind kind, std::string_view text, uint64_t& value) {
    const auto number = kind == Kind::Bytes  ? units::bytes_of(text)
                        : kind == Kind::Time ? units::millis_of(text)
                                             : units::count_of(text);
    value = number.value_or(0);
    return number.has_value();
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

bool takes_auto(const Row& row) {
    return std::holds_alternative<std::optional<uint64_t>& (*)(Settings&)>(row.field);
}

void assign(std::string& to, std::string_view text, uint64_t) { to = text; }
void assign(bool& to, std::string_view text, uint64_t) { to = text == "true"; }
void assign(int64_t& to, std::string_view, uint64_t n) { to = static_cast<int64_t>(n); }
void assign(uint16_t& to, std::string_view, uint64_t n) { to = static_cast<uint16_t>(n); }
void assign(uint32_t& to, std::string_view, uint64_t n) { to = static_cast<uint32_t>(n); }
void assign(uint64_t& to, std::string_view, uint64_t n) { to = n; }
void assign(std::optional<uint64_t>& to, std::string_view text, uint64_t n) {
    to = text == kAuto ? std::nullopt : std::optional(n);
}
void assign(Duration& to, std::string_view, uint64_t n) {
    to = milliseconds(static_cast<int64_t>(n));
}

std::string shown(const Row&, const std::string& value) { return value; }
std::string shown(const Row&, const bool& value) { return value ? "true" : "false"; }
std::string shown(const Row&, int64_t value) { return std::to_string(value); }
std::string shown(const Row&, Duration value) {
    return number_text(Kind::Time, static_cast<uint64_t>(value / milliseconds(1)));
}
std::string shown(const Row& row, std::optional<uint64_t> value) {
    return value ? number_text(row.kind, *value) : std::string(kAuto);
}
template <std::unsigned_integral Number>
std::string shown(const Row& row, Number value) {
    return number_text(row.kind, value);
}

}  // namespace

bool OidcSettings::is_open_by_chance() const {
    const auto all = oidc::read_mappings(roles).value();
    return !admits_everyone && http::items_of(require).empty() &&
           std::ranges::count(all, std::string_view("*"), &oidc::Mapping::group) > 0;
}

std::span<const Row> rows() {
    static const std::vector<Row> kAll = merged_rows();
    return kAll;
}

uint64_t number_of(std::string_view name, const Settings& settings) {
    const Row* row = find_row(name);
    CHECK(row, "the caller names a setting");
    const std::string text = get(*row, settings);
    return (row->kind == Kind::Time ? units::millis_of(text) : units::bytes_of(text)).value();
}

uint16_t port_of(const Row& row, const Settings& settings) {
    return static_cast<uint16_t>(std::stoul(get(row, settings)));
}

const Row* find_row(std::string_view name) {
    for (const Row& row : rows())
        if (name == row.name) return &row;
    return nullptr;
}

std::string nearest(std::string_view name) {
    std::vector<std::string_view> names;
    for (const Row& row : rows())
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
            return number_text(row.kind, row.low) + " to " + number_text(row.kind, row.high) +
                   (takes_auto(row) ? ", or auto" : "");
    }
}

Result<void> set(const Row& row, Settings& settings, std::string_view asked) {
    const auto refuse = [&] {
        return fail(Errc::InvalidArgument,
                    "takes " + range_of(row) + ", not '" + std::string(asked) + "'");
    };
    uint64_t number = 0;
    const bool is_auto = takes_auto(row) && lower_case(asked) == kAuto;
    const bool word = row.kind == Kind::Choice || row.kind == Kind::Flag || is_auto;
    std::string text = word ? lower_case(asked) : std::string(asked);
    if (row.normalise) text = TRY(row.normalise(text));
    if (row.kind == Kind::Choice && !is_choice(row, text)) return refuse();
    if (row.kind == Kind::Flag && text != "true" && text != "false") return refuse();
    if (!is_auto && (row.kind == Kind::Number || row.kind == Kind::Bytes || row.kind == Kind::Time))
        if (!parse_number(row.kind, text, number) || number < row.low || number > row.high)
            return refuse();
    if (row.kind == Kind::Signed && !parse_signed(row, text, number)) return refuse();
    std::visit([&](auto at) { assign(at(settings), text, number); }, row.field);
    return {};
}

std::string get(const Row& row, const Settings& settings) {
    if (row.normalise == checked_token || row.normalise == checked_trace_headers ||
        row.normalise == any_secret)
        return "";  // a secret
    // A field is found the same way for reading and for writing.
    auto& fields = const_cast<Settings&>(settings);
    return std::visit([&](auto at) { return shown(row, at(fields)); }, row.field);
}

}  // namespace asterias::config
