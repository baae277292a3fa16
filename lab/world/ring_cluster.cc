#include "lab/world/ring_cluster.h"

#include "base/check.h"

namespace asterias::lab {

std::shared_ptr<const quorum::Ring> ring_of(const peer::Members& members) {
    constexpr uint32_t kPointsEach = 16;
    return std::make_shared<quorum::Ring>(members, kPointsEach);
}

RingCluster::RingCluster(Network& net, quorum::Config config)
    : net_(net),
      config_(std::move(config)),
      swarm_(
          net, [this](NodeId member) { return boot(member, {}); },
          [this](quorum::Core& core) { observe(core); }) {
    swarm_.start(kTick, Ticks::Staggered);
}

quorum::Core RingCluster::boot(NodeId member, quorum::Durable disk) {
    if (!config_.placement.ring) config_.placement.ring = ring_of(net_.members());
    config_.self = member;
    config_.incarnation = config_.incarnation.next();
    return {config_, std::move(disk)};
}

void RingCluster::observe(quorum::Core& core) {
    const auto& [copies, hints] = core.durable();
    net_.show(core.self(), !hints.empty()   ? "holds hints"
                           : copies.empty() ? "empty"
                                            : "holds copies");
    for (const quorum::Answer& answer : core.take_answers())
        waiting_.extract({core.self(), answer.id}).mapped()(answer);
}

void RingCluster::begin_put(NodeId at, const quorum::Put& put, Done done) {
    swarm_.act(at, [&](quorum::Core& core) { waiting_[{at, core.put(put)}] = std::move(done); });
}

quorum::Answer RingCluster::await(NodeId at,
                                  const std::function<quorum::RequestId(quorum::Core&)>& begin) {
    CHECK(net_.up(at), "a member that is down never answers");
    quorum::Answer answer;
    swarm_.act(at, [&](quorum::Core& core) {
        waiting_[{at, begin(core)}] = [&answer](const quorum::Answer& given) { answer = given; };
    });
    while (!answer.id)
        net_.run_for(kLatency);
    net_.note(name_of(at) + " answers " +
              (answer.reached ? "[" + joined(answer.values, " | ") + "]" : "with a failure"));
    return answer;
}

quorum::Answer RingCluster::put(NodeId at, const quorum::Put& put) {
    net_.note("put " + put.key + " = " + put.value.value_or("(deleted)") + " at " + name_of(at));
    return await(at, [&](quorum::Core& core) { return core.put(put); });
}

quorum::Answer RingCluster::get(NodeId at, const quorum::Get& get) {
    net_.note("get " + get.key + " at " + name_of(at));
    return await(at, [&](quorum::Core& core) { return core.get(get); });
}

void RingCluster::restart(NodeId member, quorum::Durable disk) {
    swarm_.restart(boot(member, std::move(disk)));
}

void RingCluster::place(const quorum::Placement& placement) {
    config_.placement = placement;
    for (const NodeId member : net_.members())
        swarm_.act(member, [&](quorum::Core& core) { core.place(placement); });
}

quorum::Versions RingCluster::copy(NodeId member, const quorum::Key& key) const {
    const auto& copies = disk(member).copies;
    return copies.contains(key) ? copies.at(key).versions : quorum::Versions();
}

}  // namespace asterias::lab
