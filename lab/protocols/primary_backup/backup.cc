#include "lab/protocols/primary_backup/backup.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace asterias::backup {
namespace {
constexpr uint64_t kTakeoverTicks = 6;
constexpr size_t kBatch = 64;
}  // namespace

Core::Core(NodeId self, peer::Members members, Mode mode, Durable durable)
    : Sender(self), members_(std::move(members)), mode_(mode), durable_(std::move(durable)) {
    for (const NodeId member : members_)
        if (member != self) stored_[member] = 0;
}

void Core::propose(const peer::Value& value) {
    CHECK(leads(), "only the primary takes writes");
    send_to_others(members_, Copy{durable_.epoch, durable_.log.size(), {value}});
    durable_.log.push_back(value);
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    if (leads()) return send_to_others(members_, Copy{durable_.epoch, durable_.log.size(), {}});
    if (mode_ == Mode::Synchronous) return;
    // Each backup waits one timeout longer than the backup before it.
    const uint64_t due = durable_.epoch + ++silent_ticks_ / kTakeoverTicks;
    if (primary_of(due) == self()) durable_.epoch = due;
}

std::span<const peer::Value> Core::delivered() const {
    uint64_t length = durable_.log.size();
    if (mode_ == Mode::Synchronous && leads() && !MUTANT(backup_ack_before_stored))
        for (const auto& [backup, stored] : stored_)
            length = std::min(length, stored);
    return {durable_.log.data(), length};
}

void Core::on(NodeId from, const Copy& copy) {
    if (copy.epoch < durable_.epoch) return;
    silent_ticks_ = 0;
    if (copy.epoch > durable_.epoch) {
        if (copy.first > 0) return send(from, Fetch{0});
        durable_ = {copy.epoch, {}};
    }
    auto& log = durable_.log;
    if (copy.first > log.size()) return send(from, Fetch{log.size()});
    for (size_t i = log.size() - copy.first; i < copy.values.size(); ++i)
        log.push_back(copy.values[i]);
    if (mode_ == Mode::Synchronous) send(from, Stored{log.size()});
}

void Core::on(NodeId from, const Stored& stored) {
    stored_[from] = std::max(stored_[from], stored.length);
}

void Core::on(NodeId from, const Fetch& fetch) {
    if (!leads() || fetch.first >= durable_.log.size()) return;
    const auto rest = std::span(durable_.log).subspan(fetch.first);
    const auto batch = rest.first(std::min(rest.size(), kBatch));
    send(from, Copy{durable_.epoch, fetch.first, {batch.begin(), batch.end()}});
}

}  // namespace asterias::backup
