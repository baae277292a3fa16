#include "lab/protocols/swim/swim.h"

#include <algorithm>
#include <bit>
#include <numeric>

#include "base/mutant.h"

namespace asterias::swim {
namespace {
constexpr size_t kHelpers = 3;
constexpr int kSlownessMax = 8;
constexpr uint64_t kNackTicks = 2;
}  // namespace

Core::Core(NodeId self, std::shared_ptr<const peer::Members> founders, bool lifeguard, Prng prng)
    : Sender(self), roster_(std::move(founders)), lifeguard_(lifeguard), prng_(prng) {
    roster_.apply({.member = self});
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    ++now_;
    if (probe_.target && now_ == probe_.ask_helpers_at) ask_helpers();
    for (const auto& [id, relay] : relays_)
        if (lifeguard_ && now_ == relay.since + kNackTicks) send(relay.asker, Nack{relay.probe});
    std::erase_if(relays_,
                  [&](const auto& each) { return now_ > each.second.since + kPeriodTicks; });
    if (now_ < probe_.ends_at) return;
    end_probe();
    peer::Members expired;
    for (const auto& [member, suspicion] : suspicions_)
        if (now_ >= suspicion.since + timeout_ticks(suspicion)) expired.push_back(member);
    for (const NodeId member : expired)
        learn({member, roster_.of(member).incarnation, State::Dead, {}});
    if (roster_.size() > 1) begin_probe();
}

// A stride that is coprime to the size visits every member once, without a shuffled list.
NodeId Core::next_target() {
    const size_t size = roster_.size();
    do {
        if (left_in_pass_ == 0) {
            left_in_pass_ = size;
            cursor_ = prng_.below(size);
            for (stride_ = prng_.between(1, size); std::gcd(stride_, size) != 1;)
                ++stride_;
        }
        --left_in_pass_;
        cursor_ = (cursor_ + stride_) % size;
    } while (roster_.at(cursor_) == self());
    return roster_.at(cursor_);
}

// Dead members are pinged too, but not awaited: so the sides of a cut find each other again.
void Core::begin_probe() {
    const NodeId target = next_target();
    const auto slowness = static_cast<uint64_t>(slowness_);
    probe_ = {.id = ping(target),
              .target = roster_.of(target).state == State::Dead ? NodeId() : target,
              .ask_helpers_at = now_ + slowness,
              .ends_at = now_ + slowness * kPeriodTicks};
}

void Core::ask_helpers() {
    peer::Members& helpers = probe_.silent_helpers;
    for (size_t draws = 0; draws < 4 * kHelpers && helpers.size() < kHelpers; ++draws) {
        const NodeId member = roster_.at(prng_.below(roster_.size()));
        if (member != self() && member != probe_.target && !peer::contains(helpers, member) &&
            roster_.of(member).state == State::Alive)
            helpers.push_back(member);
    }
    send_to_others(helpers, PingFor{probe_.id, probe_.target});
}

void Core::end_probe() {
    if (!probe_.target) return;
    if (!probe_.silent_helpers.empty()) change_slowness(+1);
    learn({probe_.target, roster_.of(probe_.target).incarnation, State::Suspect, self()});
}

uint64_t Core::ping(NodeId target) {
    send(target, Ping{++last_probe_, roster_.digest(), news_for(target)});
    return last_probe_;
}

std::vector<Update> Core::news_for(NodeId member) {
    std::vector<Update> updates = roster_.gossip();
    const Update known = roster_.of(member);
    if (known.state == State::Dead || (known.state == State::Suspect && lifeguard_))
        updates.push_back(known);
    return updates;
}

void Core::on(NodeId from, const Ping& ping) {
    for (const Update& update : ping.updates)
        learn(update);
    // If gossip has ended on both sides and the digests still differ, it has missed one of them.
    const bool missed = ping.updates.empty() && roster_.quiet() && ping.digest != roster_.digest();
    send(from, Ack{ping.probe, missed ? roster_.differences() : news_for(from)});
}

void Core::on(NodeId, const Ack& ack) {
    for (const Update& update : ack.updates)
        learn(update);
    if (const auto relay = relays_.extract(ack.probe))
        send(relay.mapped().asker, Ack{relay.mapped().probe, news_for(relay.mapped().asker)});
    if (ack.probe == probe_.id && std::exchange(probe_.target, {})) change_slowness(-1);
}

void Core::on(NodeId from, const PingFor& request) {
    relays_[ping(request.target)] = {from, request.probe, now_};
}

void Core::on(NodeId from, const Nack& nack) {
    if (nack.probe == probe_.id) std::erase(probe_.silent_helpers, from);
}

void Core::learn(const Update& update) {
    if (update.member == self() && update.state != State::Alive) {
        const Incarnation next = MUTANT(swim_refuted_in_same_incarnation)
                                     ? update.incarnation
                                     : update.incarnation.next();
        if (roster_.apply({.member = self(), .incarnation = next})) change_slowness(+1);
        return;
    }
    if (roster_.apply(update)) {
        changes_.push_back(update);
        suspicions_.erase(update.member);
        if (update.state == State::Suspect) suspicions_[update.member] = {now_, {update.accuser}};
        return;
    }
    if (!lifeguard_ || update.state != State::Suspect) return;
    const auto suspicion = suspicions_.find(update.member);
    if (suspicion == suspicions_.end() ||
        update.incarnation != roster_.of(update.member).incarnation)
        return;
    peer::Members& accusers = suspicion->second.accusers;
    if (accusers.size() > kHelpers || peer::contains(accusers, update.accuser)) return;
    accusers.push_back(update.accuser);
    roster_.second(update);
}

void Core::change_slowness(int by) {
    if (lifeguard_) slowness_ = std::clamp(slowness_ + by, 1, kSlownessMax);
}

uint64_t Core::timeout_ticks(const Suspicion& suspicion) const {
    // From six times the shortest timeout down to it, by the logarithm of the accusers' number.
    constexpr uint64_t kPercent[kHelpers + 1] = {600, 350, 204, 100};
    const uint64_t shortest =
        (static_cast<uint64_t>(std::bit_width(roster_.size())) + 2) * kPeriodTicks;
    return lifeguard_ ? shortest * kPercent[suspicion.accusers.size() - 1] / 100 : shortest;
}

}  // namespace asterias::swim
