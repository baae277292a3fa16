#include "app/faults/fault_file.h"

#include <fstream>
#include <sstream>
#include <utility>

#include "app/faults/faulty_shard.h"

namespace asterias::faults {

FaultFile::FaultFile(std::string path, std::vector<port::Shard*>& shards, Log log)
    : path_(std::move(path)), log_(log), wires_(std::make_unique<Wires>()) {
    const Plan first = read_change().value_or(Plan{});
    for (port::Shard*& shard : shards) {
        shard = shards_.emplace_back(std::make_unique<FaultyShard>(*shard, *wires_)).get();
        shards_.back()->obey(first);
    }
    text_.reset();  // the first poll confirms the text
    shards_.front()->post([this] { poll(); });
}

FaultFile::~FaultFile() = default;

std::optional<Plan> FaultFile::read_change() {
    std::ostringstream text;
    text << std::ifstream(path_).rdbuf();
    if (text_ == text.view()) return std::nullopt;
    text_ = text.str();
    auto plan = parse_plan(*text_);
    if (plan) return std::move(*plan);
    log_.error(path_ + " is ignored: " + plan.error().context);
    return std::nullopt;
}

void FaultFile::poll() {
    constexpr Duration kPoll = milliseconds(50);
    if (const auto plan = read_change()) apply(0, *plan, text_.value_or(""));
    shards_.front()->timers().after(kPoll, [this] { poll(); });
}

// The plan passes from shard to shard, so two plans cannot overtake each other.
void FaultFile::apply(size_t shard, const Plan& plan, const std::string& text) {
    shards_[shard]->obey(plan);
    if (shard + 1 < shards_.size())
        shards_[shard]->submit(ShardId(shard + 1), [=, this] { apply(shard + 1, plan, text); });
    else
        std::ofstream(path_ + ".applied") << text;
}

}  // namespace asterias::faults
