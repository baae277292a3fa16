#include "edge/dashboard/sampler.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <tuple>

#include "edge/dashboard/limits.def"
#include "service/cluster/calls.h"
#include "service/rpc/call.h"
#include "wire/json/writer.h"

namespace asterias::dashboard {
namespace {

uint64_t rise(uint64_t from, uint64_t to) { return to - std::min(from, to); }
uint64_t rounded(double value) { return static_cast<uint64_t>(std::llround(value)); }

void list_cluster(Sample& sample, const Sample& before) {
    const Report* newest = nullptr;
    sample.generation = before.generation;
    for (const auto& [node, report] : sample.reports) {
        if (report.counts.generation < sample.generation) continue;
        sample.generation = report.counts.generation;
        newest = &report;
    }
    if (newest) {
        for (const auto& [node, member] : newest->members)
            sample.nodes[node].member = member;
        for (const auto& [name, commands] : newest->counts.commands)
            sample.keyspaces.try_emplace(name);
        return;
    }
    for (const auto& [number, node] : before.nodes)
        sample.nodes[number].member = node.member;
    for (const auto& [name, keyspace] : before.keyspaces)
        sample.keyspaces.try_emplace(name);
}

void take_contacts(Sample& sample, const Report& report) {
    Sample::Node& self = sample.nodes[report.node];
    self.health = Health::Up;
    self.http = report.http;
    self.machine = report.counts.machine;
    sample.features.insert(report.counts.features.begin(), report.counts.features.end());
    for (const auto& [number, member] : report.members) {
        const auto other = sample.nodes.find(number);
        if (other == sample.nodes.end()) continue;
        if (!member.connected)
            self.unreached.push_back(number);
        else if (other->second.health == Health::Down)
            other->second.health = Health::Silent;
    }
}

// The copy that reaches the most others counts, with the unsynchronised writes of all.
Copy ring_of(const Sample& sample, const std::string& keyspace) {
    Copy ring;
    uint64_t unsynced_writes = 0;
    for (const auto& [node, report] : sample.reports)
        if (const auto it = report.copies.find(keyspace); it != report.copies.end()) {
            unsynced_writes += it->second.unsynced_writes;
            if (it->second.up >= ring.up) ring = it->second;
        }
    ring.unsynced_writes = unsynced_writes;
    return ring;
}

// The highest term counts. Within a term, the node that was elected knows whether it still leads.
Copy best_copy(const Sample& sample, const std::string& keyspace) {
    Copy best;
    for (const auto& [node, report] : sample.reports)
        if (const auto it = report.copies.find(keyspace);
            it != report.copies.end() &&
            std::tie(it->second.term, it->second.leader) >= std::tie(best.term, best.leader))
            best = it->second;
    if (best.mode == "ap") return ring_of(sample, keyspace);
    if (const auto leader = sample.reports.find(best.leader); leader != sample.reports.end())
        if (const auto own = leader->second.copies.find(keyspace);
            own != leader->second.copies.end() && own->second.term == best.term)
            return own->second;
    if (const auto leader = sample.nodes.find(best.leader);
        leader != sample.nodes.end() && leader->second.health == Health::Down)
        best.leader = 0;
    return best;
}

void take_traffic(Sample& sample, const Report& earlier, const Report& report) {
    const Counts &from = earlier.counts, &to = report.counts;
    if (earlier.incarnation != report.incarnation || to.clock_ms <= from.clock_ms) return;
    const auto rate = [&](uint64_t n) {
        return 1000 * static_cast<double>(n) / static_cast<double>(to.clock_ms - from.clock_ms);
    };
    for (Traffic* traffic : {&sample.nodes[report.node].traffic, &sample.total}) {
        traffic->errors += rate(rise(from.errors, to.errors));
        traffic->gap_ms = std::max(traffic->gap_ms, to.gap_ms);
        for (size_t i = 0; i < Histogram::kBuckets; ++i) {
            traffic->commands += rate(rise(from.latency[i], to.latency[i]));
            traffic->latency[i] += rise(from.latency[i], to.latency[i]);
            traffic->sync[i] += rise(from.sync[i], to.sync[i]);
        }
    }
    for (auto& [name, keyspace] : sample.keyspaces)
        if (from.commands.contains(name) && to.commands.contains(name))
            keyspace.commands += rate(rise(from.commands.at(name), to.commands.at(name)));
}

// `earlier` is null if the node has not reported before.
void take_protocols(Traffic& traffic, const Report* earlier, const Report& report) {
    const bool has_rates = earlier && earlier->incarnation == report.incarnation &&
                           earlier->counts.clock_ms < report.counts.clock_ms;
    for (const auto& [protocol, figures] : report.counts.protocols)
        for (const auto& [name, value] : figures) {
            double& sum = traffic.protocols[protocol][name];
            if (name == kConnections) sum += static_cast<double>(value);
            if (name == kConnections || !has_rates || !earlier->counts.protocols.contains(protocol))
                continue;
            const auto& old = earlier->counts.protocols.at(protocol);
            if (const auto from = old.find(name); from != old.end())
                sum += 1000 * static_cast<double>(rise(from->second, value)) /
                       static_cast<double>(report.counts.clock_ms - earlier->counts.clock_ms);
        }
}

void take_sql_servers(Sample& sample, const Sample& before) {
    for (const auto& [node, report] : sample.reports) {
        if (!report.counts.primaries) continue;
        for (const auto& [name, primary] : *report.counts.primaries) {
            const auto old = before.sql_servers.find(name);
            const bool keeps = primary == 0 && old != before.sql_servers.end();
            sample.sql_servers[name] = {primary, keeps ? old->second.last_primary : primary};
        }
        return;
    }
    sample.sql_servers = before.sql_servers;
}

json::Object protocols_json(const ByProtocol<double>& protocols) {
    json::Object all;
    for (const auto& [protocol, figures] : protocols) {
        json::Object one;
        for (const auto& [name, value] : figures)
            one.add(name, json::Fixed{value, 1});
        all.add(protocol, one);
    }
    return all;
}

json::Object traffic_fields(const Traffic& traffic) {
    return json::Object()
        .add("commands_per_second", rounded(traffic.commands))
        .add("errors_per_second", rounded(traffic.errors))
        .add("p50_us", quantile(traffic.latency, 0.5))
        .add("p99_us", quantile(traffic.latency, 0.99))
        .add("sync_p99_us", quantile(traffic.sync, 0.99))
        .add("gap_ms", traffic.gap_ms)
        .add("protocols", protocols_json(traffic.protocols));
}

json::Object node_json(const std::pair<const uint64_t, Sample::Node>& entry) {
    constexpr std::string_view kHealth[] = {"up", "silent", "down"};
    const auto& [number, node] = entry;
    return json::Object()
        .add("node", number)
        .add("health", kHealth[static_cast<size_t>(node.health)])
        .add("state", node.member.state)
        .add("zone", node.member.zone)
        .add("region", node.member.region)
        .add("redis", node.member.redis)
        .add("http", node.http)
        .add("unreached", json::Array::of(node.unreached))
        .merge(traffic_fields(node.traffic))
        .merge(admin::to_json(node.machine));
}

json::Object keyspace_json(const std::pair<const std::string, Sample::Keyspace>& entry) {
    const auto& [copy, commands] = entry.second;
    return json::Object()
        .add("name", entry.first)
        .add("leader", copy.leader)
        .add("term", copy.term)
        .add("nodes", json::Array::of(copy.nodes))
        .add("wanted", copy.wanted)
        .add("up", copy.up)
        .add("mode", copy.mode)
        .add("unsynced_writes", copy.unsynced_writes)
        .add("lag_entries", copy.lag_entries)
        .add("commands_per_second", rounded(commands));
}

std::string named(uint64_t node) { return "Node " + std::to_string(node); }

void compare_nodes(const Sample& before, const Sample& now, std::vector<Change>& out) {
    for (const auto& [number, node] : before.nodes)
        if (!now.nodes.contains(number))
            out.push_back({"note", named(number) + " left the cluster"});
    for (const auto& [number, node] : now.nodes) {
        const auto old = before.nodes.find(number);
        if (old == before.nodes.end()) {
            out.push_back({"good", named(number) + " joined the cluster"});
            continue;
        }
        const bool down = node.health == Health::Down,
                   was_down = old->second.health == Health::Down;
        if (down && !was_down) out.push_back({"critical", named(number) + " cannot be reached"});
        if (was_down && !down) out.push_back({"good", named(number) + " is up"});
        if (node.member.state != old->second.member.state)
            out.push_back({"note", named(number) + " is " + node.member.state});
        const std::string &was = old->second.machine.version, &is = node.machine.version;
        if (!was.empty() && !is.empty() && was != is)
            out.push_back({"note", named(number) + " runs version " + is});
    }
}

void compare_keyspaces(const Sample& before, const Sample& now, std::vector<Change>& out) {
    for (const auto& [name, keyspace] : before.keyspaces)
        if (!now.keyspaces.contains(name))
            out.push_back({"note", "Keyspace " + name + " was dropped"});
    for (const auto& [name, keyspace] : now.keyspaces) {
        const auto old = before.keyspaces.find(name);
        if (old == before.keyspaces.end()) {
            out.push_back({"note", "Keyspace " + name + " was created"});
            continue;
        }
        const Copy &was = old->second.copy, &is = keyspace.copy;
        if (was.nodes.empty() || is.nodes.empty()) continue;  // no replica reported
        if (is.leader && (is.leader != was.leader || is.term != was.term))
            out.push_back({"good", named(is.leader) + " leads " + name + " in term " +
                                       std::to_string(is.term)});
        if (was.leader && !is.leader)
            out.push_back({"critical", "Keyspace " + name + " has no leader"});
        for (const uint64_t node : is.nodes)
            if (!was.nodes.contains(node))
                out.push_back({"note", named(node) + " receives a replica of " + name});
        for (const uint64_t node : was.nodes)
            if (!is.nodes.contains(node))
                out.push_back({"note", named(node) + " no longer holds " + name});
    }
}

void compare_sql_servers(const Sample& before, const Sample& now, std::vector<Change>& out) {
    for (const auto& [name, server] : now.sql_servers) {
        const auto old = before.sql_servers.find(name);
        if (old == before.sql_servers.end() || old->second.primary == server.primary) continue;
        const uint64_t last = old->second.last_primary;
        if (server.primary == 0)
            out.push_back({"critical", "PostgreSQL has no primary", name});
        else if (last == 0 || last == server.primary)
            out.push_back({"good", named(server.primary) + " is the primary of PostgreSQL", name});
        else
            out.push_back({"warning",
                           named(server.primary) + " took over from node " + std::to_string(last) +
                               " as the primary of PostgreSQL",
                           name});
    }
}

constexpr Duration kInterval = seconds(1);
constexpr Duration kFirstInterval = milliseconds(200);  // a rate needs two reports
// Without a viewer, a node with more than a hundred replicas samples less often, because each
// replica adds tens of microseconds to a sample.
constexpr Duration kIntervalEach = milliseconds(10);
constexpr Duration kAnswerTime = milliseconds(500);
constexpr Duration kLinger = seconds(120);  // bridges a viewer's short absence
constexpr size_t kPoints = 120;

void keep(std::deque<std::string>& list, std::string item, size_t most) {
    list.push_back(std::move(item));
    if (list.size() > most) list.pop_front();
}

std::string total_json(const Sample& sample) {
    return json::Object().add("at", sample.at.millis()).merge(traffic_fields(sample.total)).text();
}

// Formats the sample as /v1/openapi.json describes. `self` is the sampling node, or 0.
std::string sample_json(const Sample& sample, uint64_t self) {
    return json::Object()
        .add("node", self)
        .add("total", json::Raw{total_json(sample)})
        .add("nodes", json::Array::of(sample.nodes, node_json))
        .add("keyspaces", json::Array::of(sample.keyspaces, keyspace_json))
        .add("features", json::Array::of(sample.features))
        .text();
}

}  // namespace

Sample next_sample(const Sample& before, Reports reports, WallTime at) {
    Sample sample;
    sample.at = at;
    sample.reports = std::move(reports);
    list_cluster(sample, before);
    for (auto& [number, node] : sample.nodes)
        if (const auto old = before.nodes.find(number); old != before.nodes.end())
            node.machine = old->second.machine;
    for (const auto& [node, report] : sample.reports) {
        if (!sample.nodes.contains(node)) continue;  // it has left the cluster
        take_contacts(sample, report);
        const auto found = before.reports.find(node);
        const Report* earlier = found == before.reports.end() ? nullptr : &found->second;
        if (earlier) take_traffic(sample, *earlier, report);
        for (Traffic* traffic : {&sample.nodes[node].traffic, &sample.total})
            take_protocols(*traffic, earlier, report);
    }
    take_sql_servers(sample, before);
    if (sample.reports.empty()) sample.features = before.features;
    for (auto& [name, keyspace] : sample.keyspaces)
        keyspace.copy = best_copy(sample, name);
    return sample;
}

uint64_t quantile(const Buckets& buckets, double q) {
    double rank = q * std::accumulate(buckets.begin(), buckets.end(), 0.0);
    for (size_t i = 0; i < buckets.size(); ++i) {
        const auto count = static_cast<double>(buckets[i]);
        if (count > 0 && rank <= count)
            return rounded(std::ldexp(1 + rank / count, static_cast<int>(i) - 1));
        rank -= count;
    }
    return 0;
}

std::vector<Change> changes_between(const Sample& before, const Sample& now) {
    std::vector<Change> changes;
    if (before.nodes.empty()) return changes;
    compare_nodes(before, now, changes);
    compare_keyspaces(before, now, changes);
    compare_sql_servers(before, now, changes);
    return changes;
}

Sampler::Sampler(port::Shard& shard, Source& source, edge_http::Events& events)
    : shard_(shard), source_(source), events_(events), due_(shard), scope_(shard) {
    events_.on_viewer([this] { return greet(); });
    scope_.spawn("dashboard.sample", sample_loop());
}

port::Task<> Sampler::close() {
    scope_.request_stop();
    due_.notify();
    co_await scope_.close();
}

void Sampler::note(const Change& change) {
    const auto at = static_cast<uint64_t>(shard_.clock().wall().millis());
    json::Object event;
    event.add("at", at).add("severity", change.severity).add("text", change.text);
    if (!change.sql_server.empty()) event.add("sql_server", change.sql_server);
    keep(timeline_, event.text(), kTimelineEventsMax);
    events_.publish("timeline", timeline_.back());
}

std::string Sampler::greet() {
    if (!watched()) due_.notify();
    watched_until_ = shard_.clock().now() + kLinger;
    const auto raw = [](const std::string& document) { return json::Raw{document}; };
    const auto history = json::Object()
                             .add("points", json::Array::of(points_, raw))
                             .add("timeline", json::Array::of(timeline_, raw));
    std::string text = edge_http::event_text("history", history.text());
    if (!sample_text_.empty()) text += edge_http::event_text("sample", sample_text_);
    if (!findings_.empty()) text += edge_http::event_text("findings", findings_);
    return text;
}

port::Task<> Sampler::sample_loop() {
    for (uint64_t watched_rounds = 0; !scope_.stop_requested();) {
        if (events_.viewers() > 0) watched_until_ = shard_.clock().now() + kLinger;
        watched_rounds = watched() ? watched_rounds + 1 : 0;
        Duration interval = watched_rounds == 1 ? kFirstInterval : kInterval;
        if (const auto own = sample_.reports.find(source_.self());
            watched_rounds == 0 && own != sample_.reports.end())
            interval = std::max(interval, kIntervalEach * std::ssize(own->second.copies));
        const auto timer = shard_.timers().after(interval, [this] { due_.notify(); });
        if (watched_rounds % 2 == 1 && !std::exchange(asking_why_, true))
            scope_.spawn("dashboard.why", ask_why());

        Source::Plan plan = co_await source_.plan(watched_rounds > 0);
        port::Scope calls(shard_);
        for (const auto& peer : plan.ask)
            calls.spawn("dashboard.gather", gather(peer, &plan.known));
        co_await calls.close();

        Sample next = next_sample(sample_, std::move(plan.known), shard_.clock().wall());
        for (const Change& change : changes_between(sample_, next))
            note(change);
        sample_ = std::move(next);
        if (watched_rounds > 1) publish();
        if (watched_rounds == 0) {
            points_.clear();
            sample_text_.clear();
            findings_.clear();
        }
        co_await due_.wait();
        shard_.timers().cancel(timer);
    }
}

// `into` must outlive the task.
port::Task<> Sampler::gather(port::Address peer, Reports* into) {
    rpc::CallBody call{std::string(node::kSample), Bytes::copy(watched() ? kWatched : "")};
    const auto answer = co_await rpc::call_once(shard_, peer, std::move(call), kAnswerTime);
    if (!answer) co_return;
    if (auto report = decode_report(*answer)) {
        const uint64_t node = report->node;
        into->emplace(node, std::move(*report));
    }
}

void Sampler::publish() {
    keep(points_, total_json(sample_), kPoints);
    sample_text_ = sample_json(sample_, source_.self());
    events_.publish("sample", sample_text_);
}

port::Task<> Sampler::ask_why() {
    const auto answer = co_await source_.why();
    asking_why_ = false;
    const std::string found = answer.value_or(json::Object().add("findings", nullptr).text());
    if (std::exchange(findings_, found) != found) events_.publish("findings", findings_);
}

}  // namespace asterias::dashboard
