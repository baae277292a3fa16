#include "service/node/shard/peer_watch.h"

#include <algorithm>

#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

constexpr uint64_t kReportedDelayMaxMs = 3'600'000;

liveness::Timing timing_of(const Options& options) {
    return {.tick = options.tick,
            .beat_interval = options.heartbeat_interval,
            .timeout_min = std::min(options.suspicion_timeout_min, options.election_timeout_min),
            .timeout_max = options.election_timeout_min,
            .outage = options.election_timeout_max};
}

}  // namespace

PeerWatch::PeerWatch(ShardContext& context, const CatalogueFollower& catalogue,
                     ReplicaSet& replicas)
    : context_(context),
      shard_(context.shard),
      catalogue_(catalogue),
      replicas_(replicas),
      // Shard 0 constructs every PeerWatch, and must not read the clock of another shard.
      detector_(timing_of(context.options), is_first() ? shard_.clock().now() : Instant()),
      beats_missed_(shard_.shard_count()),
      suspicions_(context.registry.counter(
          "asterias_peer_suspicions_total",
          "Times that this node suspected a failure of another node, because its heartbeats had "
          "stopped.")),
      timeouts_(context.registry.histogram(
          "asterias_peer_timeout_seconds",
          "Time without a heartbeat after which this node would suspect another node, sampled "
          "for each node and heartbeat.")) {}

PeerWatch& PeerWatch::first() const { return context_.sibling(ShardId(0)).watch(); }

void PeerWatch::follow_catalogue() {
    if (!is_first()) return;
    others_.clear();
    for (const catalogue::Member& member : catalogue_.known()->nodes)
        if (member.node != context_.identity.node) others_.push_back(member.node);
    detector_.watch(others_);
    publish();
}

void PeerWatch::tick() {
    const Instant now = shard_.clock().now();
    if (is_first()) {
        detector_.tick(now);
        publish();
    }
    if (now < next_beat_) return;
    const Duration interval = context_.options.heartbeat_interval;
    next_beat_ = std::max(next_beat_, now - interval / 2) + interval;
    if (!is_first()) {
        shard_.submit(ShardId(0),
                      [watch = &first(), id = shard_.id()] { watch->beats_missed_[id.value] = 0; });
        return;
    }
    count_hanging_shards();
    send_beats();
}

std::optional<Instant> PeerWatch::doze() {
    if (is_first() && !detector_.doze(next_beat_)) return std::nullopt;
    return next_beat_;
}

void PeerWatch::count_hanging_shards() {
    const Options& options = context_.options;
    const int64_t most = options.election_timeout_min / options.heartbeat_interval;
    for (size_t shard = 1; shard < beats_missed_.size(); ++shard)
        if (++beats_missed_[shard] == most) ++faults_;
}

void PeerWatch::send_beats() {
    const auto delay_ms = static_cast<uint64_t>(detector_.take_own_delay() / milliseconds(1));
    for (const NodeId node : others_)
        timeouts_.record_micros(
            static_cast<uint64_t>(detector_.timeout_of(node) / microseconds(1)));
    // Earlier versions disconnect on a node heartbeat (Beat), so groups keep their own heartbeats.
    if (catalogue_.known()->level < kv::Level::Sections) return;
    rpc::Endpoint& endpoint = context_.endpoint;
    rpc::FrameBuilder builder(16);
    builder.body().varint(faults_).varint(delay_ms);
    const Bytes frame = builder.finish(endpoint.header(rpc::FrameType::Beat));
    for (const NodeId node : others_)
        if (endpoint.connected(node, rpc::Lane::Heartbeat))
            endpoint.send(node, rpc::Lane::Heartbeat, rpc::FrameType::Beat, frame);
}

void PeerWatch::receive(const rpc::Peer& from, const Bytes& body) {
    wire::Reader in(body);
    const liveness::Beat beat{from.incarnation, in.varint(),
                              milliseconds(std::min(in.varint(), kReportedDelayMaxMs))};
    if (!in.ok()) return context_.bad_bodies.add();
    const auto take = [watch = &first(), node = from.node, beat] {
        watch->detector_.receive(watch->shard_.clock().now(), node, beat);
        watch->publish();
    };
    if (is_first())
        take();
    else
        shard_.submit(ShardId(0), take);
}

void PeerWatch::note_fault() {
    shard_.submit(ShardId(0), [watch = &first()] { ++watch->faults_; });
}

void PeerWatch::publish() {
    if (context_.closing) return;
    for (const liveness::Verdict& verdict : detector_.take_verdicts()) {
        if (verdict.silence > Duration()) {
            suspicions_.add();
            context_.log.info("node " + to_string(verdict.node) + " has sent no beat for " +
                              std::to_string(verdict.silence / milliseconds(1)) + " ms");
        }
        replicas_.follow(verdict);
        for (size_t i = 1; i < context_.shards.size(); ++i)
            shard_.submit(ShardId(i), [s = &context_.sibling(ShardId(i)), verdict] {
                s->replicas().follow(verdict);
            });
    }
}

}  // namespace asterias::node
