#include "sim/world/stream/rewind.h"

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

}  // namespace asterias::sim
