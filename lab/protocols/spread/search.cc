#include "lab/protocols/spread/search.h"

#include <algorithm>

namespace asterias::spread {
namespace {
constexpr uint32_t kCheckBackHops = 4;
constexpr size_t kFloodsRemembered = 256;
}  // namespace

Search::Search(NodeId self, peer::Members neighbours, Prng prng)
    : Sender(self), neighbours_(std::move(neighbours)), prng_(prng) {}

Query Search::open(const peer::Value& item, uint32_t hops_max) {
    open_.insert(++last_number_);
    return {self(), last_number_, item, 0, hops_max};
}

uint64_t Search::flood(const peer::Value& item, uint32_t hops_max) {
    on(self(), Flood{open(item, hops_max)});
    return last_number_;
}

uint64_t Search::walk(const peer::Value& item, Walkers walkers) {
    const Query query = open(item, walkers.hops_max);
    if (answer(query)) return query.number;
    for (uint32_t i = 0; i < walkers.count; ++i)
        step(query);
    return query.number;
}

void Search::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

bool Search::was_flooded(NodeId origin, uint64_t number) const {
    return std::ranges::find(recent_floods_, std::pair(origin, number)) != recent_floods_.end();
}

bool Search::answer(const Query& query) {
    if (!items_.contains(query.item)) return false;
    send(query.origin, Hit{query.number, self(), query.hops});
    return true;
}

void Search::step(Query query) {
    if (neighbours_.empty()) return;
    ++query.hops;
    send(neighbours_[prng_.below(neighbours_.size())], Walk{std::move(query)});
}

void Search::on(NodeId from, Flood flood) {
    Query& query = flood.query;
    if (was_flooded(query.origin, query.number)) return;
    if (recent_floods_.size() == kFloodsRemembered) recent_floods_.erase(recent_floods_.begin());
    recent_floods_.emplace_back(query.origin, query.number);
    if (!answer(query) && query.hops++ < query.hops_max) send_to_others(neighbours_, flood, from);
}

void Search::on(NodeId, const Walk& walk) {
    const Query& query = walk.query;
    if (answer(query) || query.hops >= query.hops_max) return;
    if (query.hops % kCheckBackHops != 0) return step(query);
    send(query.origin, CheckBack{query});
}

void Search::on(NodeId from, const CheckBack& check) {
    const Query& query = check.query;
    if (query.origin == self() && !open_.contains(query.number)) return;
    if (from == query.origin) return step(query);
    send(from, check);
}

void Search::on(NodeId, const Hit& hit) {
    if (open_.erase(hit.number) > 0) hits_.push_back(hit);
}

}  // namespace asterias::spread
