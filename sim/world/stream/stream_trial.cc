#include "sim/world/stream/stream_trial.h"

#include <algorithm>

#include "sim/world/stream/site_trial.h"
#include "sim/world/stream/store_trial.h"

namespace asterias::sim {
namespace {
constexpr uint64_t kRewindStreams = uint64_t{3} << 60;  // above those of connections and probes
}

void Rewind::write(std::string_view key) {
    if (cluster_.now() < next_write_ || !cluster_.ready({0})) return;
    next_write_ = cluster_.now() + milliseconds(cluster_.prng().between(20, 300));
    const Bytes name = Bytes::literal(key);
    cluster_.process(0)->execute(
        {.command = {.op = kv::Op::Set, .keys = {name}, .values = {name}},
         .stream = execute::StreamId(kRewindStreams + ++writes_)},
        [this](const execute::Outcome& outcome) {
            if (outcome.reply.kind == kv::Reply::Kind::Error || acknowledged_++ > 0) return;
            until_ = cluster_.now() + milliseconds(cluster_.prng().between(4000, 9000));
        });
}

bool Rewind::advance() {
    if (stage_ == Stage::Over) return true;
    if (cluster_.now() < until_) {
        write(stage_ == Stage::Before ? "rewind" : stage_ == Stage::Lost ? kLost : kKept);
        return false;
    }
    stage_ = static_cast<Stage>(std::to_underlying(stage_) + 1);
    if (stage_ == Stage::Lost) go_back_ = cluster_.copy_all_disks();
    if (stage_ == Stage::Kept) go_back_();
    if (stage_ == Stage::Over) cluster_.world().faults().hit("stream.rewound");
    until_ = Duration::max();
    acknowledged_ = 0;
    return false;
}

namespace {
constexpr uint64_t kBusyRate = 200;  // commands a second
}

std::unique_ptr<StreamTrial> StreamTrial::make(Cluster& cluster, const Profile& profile,
                                               Observations& seen, Inspector inspector) {
    if (profile.world.has_second_site()) return std::make_unique<SiteTrial>(cluster, profile, seen);
    if (profile.world.stream == "none") return nullptr;
    return std::make_unique<StoreTrial>(cluster, profile, seen, std::move(inspector));
}

StreamTrial::StreamTrial(Cluster& cluster, const Profile& profile, Observations& seen)
    : cluster_(cluster), profile_(profile), seen_(seen), prng_(cluster.prng().split()) {
    if (profile.world.stream.ends_with("_rewound")) rewind_.emplace(cluster);
    Sizes sizes = cluster.sizes();
    sizes.moment_interval = draw_ms(100, 1000);
    // An outage of some seconds then leaves a gap. Busy clients would fill so small a limit between
    // two segments, and no backup could ever end.
    const bool is_loaded = std::ranges::any_of(
        profile.workloads, [](const Workload& one) { return one.rate.high >= kBusyRate; });
    if (prng_.chance(0.3)) {
        const uint64_t small = sizes.segment_bytes * prng_.between(2, 6);
        if (!is_loaded) sizes.stream_retained_bytes = small;
    }
    cluster.set_sizes(sizes);
}

void StreamTrial::send(Cluster& site, Errand errand) {
    std::vector<uint32_t> running;
    for (uint32_t i = 0; i < site.machines().size(); ++i)
        if (site.ready({i})) running.push_back(i);
    if (running.empty()) return;
    const uint32_t chosen = running[prng_.below(running.size())];
    const Machine& machine = *site.machines()[chosen];
    uint64_t* open = &open_[{machine.index, machine.boots}];
    ++*open;
    site.process(chosen)->use_node([errand = std::move(errand), open](node::Node& node) {
        return counted(errand, node, open);
    });
}

port::Task<> StreamTrial::counted(Errand errand, node::Node& node, uint64_t* open) {
    co_await errand(node);
    --*open;
}

bool StreamTrial::is_busy(const Cluster& site) const {
    return std::ranges::any_of(site.machines(), [this](const auto& machine) {
        const auto open = open_.find({machine->index, machine->boots});
        return open != open_.end() && open->second > 0 && cluster_.world().up(machine->index);
    });
}

void StreamTrial::breach(std::string text) {
    constexpr size_t kKeptMax = 8;
    if (breaches_.size() >= kKeptMax) return;
    cluster_.tell("BREACH " + text);
    breaches_.push_back(std::move(text));
}

}  // namespace asterias::sim
