#include "edge/file/collector/chore.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_collector {
namespace {

// A round starts this long after wake(), so that it handles new work in batches.
constexpr Duration kGathering = milliseconds(20);
constexpr Duration kPauseAfterFailure = seconds(1);

}  // namespace

CollectorTask::CollectorTask(edge::Context& gateway) : gateway_(gateway), timer_(gateway.shard) {}

void CollectorTask::wake() {
    is_woken_ = true;
    if (!std::exchange(is_busy_, true)) timer_.start(kGathering, [this] { begin_round(); });
}

// Sends nothing while @files is missing, because a command would recreate a dropped keyspace.
void CollectorTask::begin_round() {
    is_woken_ = false;
    const std::optional<NodeId> leader = gateway_.about.feed->leader_of(kv::Facet::Files);
    if (!leader) return end_round(Next::Rest);
    if (*leader == NodeId()) return end_round(Next::Pause);
    if (*leader != NodeId(gateway_.about.node)) return end_round(Next::Rest);
    send(file::command_of(question()), [this](const kv::Reply& reply) {
        auto pending_work = file::read<file::PendingWork>(reply);
        pending_work ? work(std::move(*pending_work)) : end_round(Next::Pause);
    });
}

void CollectorTask::end_round(Next next) {
    is_busy_ = next != Next::Rest || is_woken_;
    if (!is_busy_) return;
    timer_.start(next == Next::Pause ? kPauseAfterFailure : kGathering, [this] { begin_round(); });
}

void CollectorTask::send(kv::Command command, edge::Files::Replied replied) {
    edge::files_of(gateway_.self)
        .send(std::move(command), edge::Files::Manner::Plain,
              [self = anchor_.weak(), then = std::move(replied)](const kv::Reply& reply) mutable {
                  if (self.get()) then(reply);
              });
}

}  // namespace asterias::edge_collector
