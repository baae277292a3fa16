#include "edge/dashboard/sampler.h"

#include <algorithm>

#include "edge/dashboard/limits.def"
#include "service/cluster/calls.h"
#include "service/rpc/call.h"
#include "wire/json/writer.h"

namespace asterias::dashboard {
namespace {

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

}  // namespace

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
