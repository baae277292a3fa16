#include "edge/dashboard/node_dashboard.h"

#include <algorithm>

#include "core/store/facet.h"
#include "facet/sql/servers.h"
#include "service/cluster/health/status.h"
#include "service/cluster/services.h"
#include "service/names/view.h"

namespace asterias::dashboard {
namespace {

constexpr Duration kPause = milliseconds(50);
constexpr Duration kWindow = milliseconds(1100);  // a sample may be a little late
constexpr Duration kWanted = seconds(3);
constexpr execute::StreamId kStream{~uint64_t{1}};  // of no connection

void add(Buckets& sum, const Histogram& histogram) {
    for (size_t i = 0; i < sum.size(); ++i)
        sum[i] += histogram.bucket(i);
}

uint64_t millis(Duration duration) {
    return static_cast<uint64_t>(std::chrono::ceil<milliseconds>(duration).count());
}

}  // namespace

Duration GapProbe::measure() {
    const Instant now = shard_.clock().now();
    wanted_until_ = now + kWanted;
    if (!running_ && !stopped_) read();
    std::erase_if(waits_, [&](const auto& wait) { return now - wait.first > kWindow; });
    Duration longest = now - waiting_since_.value_or(now);
    for (const auto& [end, wait] : waits_)
        longest = std::max(longest, wait);
    return longest;
}

void GapProbe::stop() {
    stopped_ = true;
    shard_.timers().cancel(timer_);
}

void GapProbe::read() {
    const Instant now = shard_.clock().now();
    running_ = now < wanted_until_;
    if (!running_) return waiting_since_.reset();
    waiting_since_ = waiting_since_.value_or(now);
    const router::Keyspace& keyspace = router_.catalogue().keyspaces.front();
    execute::Request request;
    request.command.op = kv::Op::Exists;
    request.command.keys.emplace_back();
    request.command.keyspace = keyspace.id;
    request.stream = kStream;
    request.remaining = seconds(3600);  // a timeout would be counted as the error of a client
    router_.execute_in(keyspace.group, std::move(request), [this](const execute::Outcome& outcome) {
        if (!stopped_) on_answer(static_cast<bool>(outcome.evidence.leader));
    });
}

void GapProbe::on_answer(bool served) {
    const Instant now = shard_.clock().now();
    if (served) waits_.emplace_back(now, now - std::exchange(waiting_since_, {}).value_or(now));
    timer_ = shard_.timers().after(kPause, [this] { read(); });
}

NodeDashboard::NodeDashboard(node::Node& node, Registry& registry, edge_http::Door& door,
                             const port::Address& http, std::function<ProcessFacts()> process)
    : node_(node),
      home_(node.member(ShardId(0))),
      registry_(registry),
      http_(http.describe()),
      process_(std::move(process)),
      started_(home_.shard().clock().now()),
      health_(registry),
      probe_(home_.shard(), home_.router()),
      sampler_(home_.shard(), *this, door.events()) {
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
    for (const auto& [facet, partition] : catalogue.facets)
        counts.features.emplace(kv::row_of(facet).keyspace);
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

// A report has the size of the disk from the report before, so that a disk that hangs delays none.
void NodeDashboard::count_machine(Counts& counts) {
    if (!std::exchange(is_measuring_disk_, true))
        node_.cluster().access().scope().spawn("dashboard.disk", measure_disk());
    const ProcessFacts process = process_();
    counts.protocols = count_protocols(registry_, process.doors);
    const auto sum = [this](const char* name) {
        return static_cast<uint64_t>(registry_.sum(name));
    };
    counts.machine = {.version = process.version,
                      .uptime_ms = millis(home_.shard().clock().now() - started_),
                      .memory_bytes = process.memory_bytes,
                      .machine_memory_bytes = process.machine_memory_bytes,
                      .disk_bytes = disk_.total,
                      .disk_free_bytes = disk_.available,
                      .memory_bytes_max = sum("asterias_memory_bytes_max"),
                      .cache_bytes = node_.cache_use().bytes,
                      .log_memory_bytes = sum("asterias_log_memory_bytes"),
                      .client_bytes = sum("asterias_net_client_bytes"),
                      .waiting_clients = sum("asterias_net_memory_waiting_clients")};
}

port::Task<> NodeDashboard::measure_disk() {
    const std::string directory = node_.cluster().access().options().directory;
    const auto space = co_await home_.shard().disk().space(directory);
    if (space) disk_ = *space;
    is_measuring_disk_ = false;
}

std::optional<Primaries> NodeDashboard::primaries() {
    return node_.names(ShardId(0)).read([](const names::Copy& copy) -> std::optional<Primaries> {
        if (copy.state != names::Copy::State::Current) return std::nullopt;
        Primaries all;
        const sql::Servers servers(copy.directory);
        for (const sql::Server& server : servers.all()) {
            if (server.is_dropped() || server.is_closed()) continue;
            const sql::Copy* primary = server.find(sql::Role::Primary);
            all[server.name] = primary ? primary->node : 0;
        }
        return all;
    });
}

port::Task<Bytes> NodeDashboard::report(bool watched) {
    Counts counts = count();
    if (watched) counts.gap_ms = millis(probe_.measure());
    if (watched) count_machine(counts);
    counts.primaries = primaries();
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
