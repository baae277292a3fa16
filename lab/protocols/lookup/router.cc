#include "lab/protocols/lookup/router.h"

#include <algorithm>

#include "base/check.h"

namespace asterias::lookup {
namespace {
constexpr uint32_t kRouterRetryTicks = 2, kRouterGiveUpTicks = 5;
}

Geometry::Hop Chord::next(NodeId self, const peer::Members& neighbours, uint64_t key) const {
    const uint64_t here = peer::position_of(self);
    if (key == here || neighbours.empty()) return {self, true};
    const auto ahead = [here](NodeId member) { return peer::position_of(member) - here; };
    NodeId before_key = self, successor = neighbours.front();
    for (const NodeId member : neighbours) {
        if (ahead(member) < ahead(successor)) successor = member;
        if (ahead(member) < key - here && ahead(member) > ahead(before_key)) before_key = member;
    }
    return before_key == self ? Hop{successor, true} : Hop{before_key, false};
}

Torus::Torus(uint32_t dimensions, size_t members) {
    CHECK(dimensions > 0, "a torus has an axis");
    for (;; ++side_) {
        uint64_t larger = 1;
        for (uint32_t axis = 0; axis < dimensions; ++axis)
            larger *= side_ + 1;
        if (larger > members) return;
        cells_ = larger;
    }
}

peer::Members Torus::neighbours(NodeId member) const {
    peer::Members neighbours;
    for (uint64_t unit = 1; unit < cells_; unit *= side_) {
        const uint64_t place = (member.value - 1) / unit % side_;
        for (const uint64_t beside : {place + 1, place + side_ - 1})
            neighbours.emplace_back(member.value - place * unit + beside % side_ * unit);
    }
    return neighbours;
}

uint64_t Torus::gaps(NodeId one, NodeId other, bool squared) const {
    uint64_t sum = 0;
    for (uint64_t a = one.value - 1, b = other.value - 1; a != b; a /= side_, b /= side_) {
        const uint64_t direct = std::max(a % side_, b % side_) - std::min(a % side_, b % side_);
        const uint64_t gap = std::min(direct, side_ - direct);
        sum += squared ? gap * gap : gap;
    }
    return sum;
}

uint64_t Torus::distance(NodeId one, NodeId other) const { return gaps(one, other, false); }

// Closing the widest gap first leaves a choice of axes for as long as possible.
Geometry::Hop Torus::next(NodeId self, const peer::Members& neighbours, uint64_t key) const {
    const NodeId owner(key % cells_ + 1);
    NodeId best = self;
    for (const NodeId member : neighbours)
        if (gaps(member, owner, true) < gaps(best, owner, true)) best = member;
    return best == self && self != owner ? Hop{} : Hop{best, best == owner};
}

Router::Router(NodeId self, peer::Members neighbours, std::shared_ptr<const Geometry> geometry)
    : Sender(self), neighbours_(std::move(neighbours)), geometry_(std::move(geometry)) {
    std::erase(neighbours_, self);
}

void Router::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Router::tick() {
    for (auto& [id, hop] : forwarded_) {
        if (++hop.ticks < kRouterRetryTicks || !hop.awaited) continue;
        if (hop.ticks == kRouterGiveUpTicks) std::erase(neighbours_, hop.awaited);
        forward(hop.route);
    }
    std::erase_if(forwarded_,
                  [](const auto& each) { return each.second.ticks > kRouterGiveUpTicks; });
}

void Router::forward(const Route& route) {
    const auto [to, is_owner] = geometry_->next(self(), neighbours_, route.key);
    const NodeId awaited = to == self() ? NodeId() : to;
    Forwarded& hop = forwarded_[route.id];
    if (hop.awaited != awaited) hop = {route, awaited};
    if (to == self()) send(route.id.origin, Arrived{route.key, self(), route.hops});
    if (awaited) send(to, Route{route.id, route.key, route.hops + 1, is_owner});
}

void Router::on(NodeId from, const Route& route) {
    send(from, Taken{route.id});
    if (route.at_owner) return send(route.id.origin, Arrived{route.key, self(), route.hops});
    if (!forwarded_.contains(route.id)) forward(route);
}

void Router::on(NodeId from, const Taken& taken) {
    const auto hop = forwarded_.find(taken.id);
    if (hop != forwarded_.end() && hop->second.awaited == from) hop->second.awaited = {};
}

void Router::on(NodeId, const Arrived& arrived) { results_.push_back(arrived); }

}  // namespace asterias::lookup
