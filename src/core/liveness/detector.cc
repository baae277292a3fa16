#include "core/liveness/detector.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace asterias::liveness {
namespace {

// Delays have a long tail, so the next one may be several times the longest so far.
constexpr int kMargin = 4;

}  // namespace

void Detector::Peak::note(Instant now, Duration delay) {
    if (delay < at(now)) return;
    delay_ = delay;
    seen_ = now;
}

// Falls in a straight line from one half-life to the next.
Duration Detector::Peak::at(Instant now) const {
    constexpr int64_t kHalvingsMax = 32;
    const Duration age = now - seen_;
    const Duration whole = delay_ / (int64_t{1} << std::min(age / kHalfLife, kHalvingsMax));
    return whole - whole / 2 * (age % kHalfLife / milliseconds(1)) / (kHalfLife / milliseconds(1));
}

void Detector::watch(const std::vector<NodeId>& nodes) {
    std::erase_if(peers_, [&](const auto& entry) {
        if (std::ranges::count(nodes, entry.first) > 0) return false;
        verdicts_.push_back({entry.first});
        return true;
    });
    for (const NodeId node : nodes)
        if (peers_.try_emplace(node).second) verdicts_.push_back({node, true});
}

void Detector::advance(Instant now) {
    clock_ += std::clamp<Duration>(now - last_input_, {}, pause_ + timing_.tick);
    last_input_ = std::max(last_input_, now);
}

void Detector::receive(Instant now, NodeId from, const Beat& beat) {
    advance(now);
    const auto found = peers_.find(from);
    if (found == peers_.end()) return;
    Peer& peer = found->second;
    const bool is_new_start = peer.beats == 0 || beat.start != peer.last.start;
    if (is_new_start)
        peer.beats = 0;
    else
        learn(peer, clock_ - peer.heard, beat.delay);
    if (is_new_start || peer.suspected || beat.faults != peer.last.faults)
        verdicts_.push_back({from});
    peer.last = beat;
    ++peer.beats;
    peer.heard = clock_;
    peer.suspected = false;
}

void Detector::learn(Peer& peer, Duration gap, Duration delay) {
    if (gap >= timing_.outage || delay >= timing_.outage) peer.settles_until = clock_ + kSettling;
    if (clock_ < peer.settles_until) return;
    peer.peak.note(clock_, std::max(gap - timing_.beat_interval, delay));
    if (peer.suspected) peer.regretted_until = clock_ + kRegret;
}

void Detector::tick(Instant now) {
    advance(now);
    const Duration delay =
        now - std::exchange(last_tick_, now).value_or(now) - std::exchange(pause_, timing_.tick);
    unreported_delay_ = std::max(unreported_delay_, delay);
    if (delay < timing_.outage) own_peak_.note(clock_, delay);
    for (auto& [node, peer] : peers_) {
        const Duration silence = clock_ - peer.heard;
        if (peer.suspected || silence < timing_.timeout_min) continue;
        const Duration timeout = timeout_of(peer);
        if (silence < timeout) continue;
        peer.suspected = true;
        verdicts_.push_back({node, true, silence, timeout});
    }
}

// If this node stands still meanwhile, one more tick counts as silence.
bool Detector::doze(Instant until) {
    const Duration pause = std::max(until - last_input_, timing_.tick);
    for (const auto& [node, peer] : peers_)
        if (!peer.suspected && clock_ - peer.heard + pause + timing_.tick >= timing_.timeout_min)
            return false;
    pause_ = pause;
    return true;
}

Duration Detector::timeout_of(const Peer& peer) const {
    if (MUTANT(liveness_never_adapts)) return timing_.timeout_min;
    if (peer.beats < kWarmUpBeats || clock_ < std::max(peer.settles_until, peer.regretted_until))
        return timing_.timeout_max;
    const Duration delay = std::max(peer.peak.at(clock_), own_peak_.at(clock_));
    return std::clamp(timing_.beat_interval + kMargin * delay, timing_.timeout_min,
                      timing_.timeout_max);
}

Duration Detector::timeout_of(NodeId node) const {
    const auto found = peers_.find(node);
    return found == peers_.end() ? timing_.timeout_max : timeout_of(found->second);
}

std::vector<Verdict> Detector::take_verdicts() { return std::exchange(verdicts_, {}); }

Duration Detector::take_own_delay() { return std::exchange(unreported_delay_, {}); }

}  // namespace asterias::liveness
