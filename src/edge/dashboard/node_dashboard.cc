#include "edge/dashboard/node_dashboard.h"

#include "edge/dashboard/files.h"
#include "service/cluster/health/status.h"
#include "service/cluster/services.h"

namespace asterias::dashboard {
namespace {

void add(Buckets& sum, const Histogram& histogram) {
    for (size_t i = 0; i < sum.size(); ++i)
        sum[i] += histogram.bucket(i);
}

uint64_t millis(Duration duration) {
    return static_cast<uint64_t>(std::chrono::ceil<milliseconds>(duration).count());
}

}  // namespace

NodeDashboard::NodeDashboard(node::Node& node, Registry& registry, edge_http::Door& door,
                             const port::Address& http)
    : node_(node),
      home_(node.member(ShardId(0))),
      registry_(registry),
      http_(http.describe()),
      health_(registry),
      probe_(home_.shard(), home_.router()),
      sampler_(home_.shard(), *this, door.events()) {
    serve_files(door);
    node_.calls().add(node::kSample, std::bind_front(&NodeDashboard::answer_sample, this));
    sampler_.note({"note", "Node " + std::to_string(self()) + " started, and its timeline begins"});
}

port::Task<> NodeDashboard::close() {
    probe_.stop();
    co_await sampler_.close();
}

// The router and the journal have registered these metrics, with their help texts.
Counts NodeDashboard::count() {
    Counts counts;
    counts.clock_ms = millis(home_.shard().clock().now().time_since_epoch());
    counts.errors = registry_.counter("asterias_router_unavailable_total", "").value() +
                    registry_.counter("asterias_router_unknown_total", "").value();
    const router::Catalogue& catalogue = home_.router().catalogue();
    counts.generation = catalogue.generation;
    counts.commands["system"] = 0;
    for (const auto& keyspace : catalogue.keyspaces) {
        const Histogram*& durations = durations_[keyspace.name];
        if (!durations) durations = &router::durations_of(registry_, keyspace.name);
        counts.commands[keyspace.name] = durations->count();
    }
    for (const auto& [name, durations] : durations_)
        add(counts.latency, *durations);
    for (size_t i = 0; i < home_.shard().shard_count(); ++i)
        add(counts.sync, registry_.histogram("asterias_journal_sync_seconds", "",
                                             "shard=\"" + std::to_string(i) + "\""));
    return counts;
}

port::Task<Bytes> NodeDashboard::report(bool watched) {
    Counts counts = count();
    if (watched) counts.gap_ms = millis(probe_.measure());
    const std::string status = to_json(co_await node::node_status(node_.cluster().access())).text();
    co_return Bytes::copy(encode_report(status, http_, counts));
}

port::Task<Result<Bytes>> NodeDashboard::answer_sample(Bytes payload) {
    co_return co_await report(payload.view() == kWatched);
}

port::Task<Result<std::string>> NodeDashboard::why() {
    const auto found = co_await node_.cluster().diagnoser().diagnose("");
    if (!found) co_return std::unexpected(found.error());
    co_return to_json(*found).text();
}

port::Task<Source::Plan> NodeDashboard::plan(bool watched) {
    Plan plan;
    const Bytes text = co_await report(watched);
    auto own = decode_report(text);
    if (!own) co_return plan;
    health_.observe(*own);
    for (const auto& [number, member] : own->members)
        if (watched && number != self() && member.connected)
            if (const auto peer = port::Address::parse(member.peer)) plan.ask.push_back(*peer);
    plan.known.emplace(self(), std::move(*own));
    co_return plan;
}

}  // namespace asterias::dashboard
