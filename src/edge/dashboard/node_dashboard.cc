#include "edge/dashboard/node_dashboard.h"

#include "edge/dashboard/files.h"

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
    node_.on_sample([this](const Bytes& payload) { return report(payload.view() == kWatched); });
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
    const std::string status = co_await node_.status_json();
    co_return Bytes::copy(encode_report(status, http_, counts));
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
