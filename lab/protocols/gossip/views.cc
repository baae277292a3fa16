#include "lab/protocols/gossip/views.h"

#include <algorithm>

namespace asterias::gossip {
namespace {
constexpr size_t kShuffleSize = 8;
constexpr size_t kRandomCandidates = 4;
constexpr size_t kPartners = 5;  // the nearest neighbours, from which T-Man draws
}  // namespace

Cyclon::Cyclon(NodeId self, const peer::Members& contacts, Prng prng) : Sender(self), prng_(prng) {
    for (const NodeId contact : contacts)
        merge({{contact}}, {});
}

void Cyclon::tick() {
    if (view_.empty()) return;
    for (Link& link : view_)
        ++link.age;
    const auto oldest = std::ranges::max_element(view_, {}, &Link::age);
    const NodeId partner = oldest->member;
    // The last link is the only way back after a cut.
    if (view_.size() > 1) view_.erase(oldest);
    offered_ = draw(kShuffleSize - 1);
    Shuffle shuffle{offered_, false};
    shuffle.links.push_back({self()});
    send(partner, std::move(shuffle));
}

void Cyclon::receive(NodeId from, const Message& message) {
    const auto& shuffle = std::get<Shuffle>(message);
    if (shuffle.is_reply) return merge(shuffle.links, std::exchange(offered_, {}));
    const std::vector<Link> given = draw(kShuffleSize);
    send(from, Shuffle{given, true});
    merge(shuffle.links, given);
}

peer::Members Cyclon::view() const {
    peer::Members members;
    for (const Link& link : view_)
        members.push_back(link.member);
    return members;
}

std::vector<Link> Cyclon::draw(size_t count) {
    std::vector<Link> links = view_;
    prng_.shuffle(links);
    links.resize(std::min(count, links.size()));
    return links;
}

void Cyclon::merge(const std::vector<Link>& received, std::vector<Link> given) {
    const auto find = [this](NodeId member) {
        return std::ranges::find(view_, member, &Link::member);
    };
    for (const Link& link : received) {
        if (link.member == self() || find(link.member) != view_.end()) continue;
        for (; view_.size() == kViewSize && !given.empty(); given.pop_back())
            if (const auto old = find(given.back().member); old != view_.end()) view_.erase(old);
        if (view_.size() < kViewSize) view_.push_back(link);
    }
}

Shape::Shape(NodeId self, const peer::Members& contacts, Distance distance, peer::Sampler sampler,
             Prng prng)
    : Sender(self), distance_(std::move(distance)), sampler_(std::move(sampler)), prng_(prng) {
    keep_nearest(contacts);
}

void Shape::tick() {
    if (view_.empty()) return;
    send(view_[prng_.below(std::min(kPartners, view_.size()))], Candidates{view_, false});
}

void Shape::receive(NodeId from, const Message& message) {
    auto [members, is_reply] = std::get<Candidates>(message);
    if (!is_reply) send(from, Candidates{view_, true});
    members.push_back(from);
    for (size_t i = 0; i < kRandomCandidates; ++i)
        members.push_back(sampler_());
    keep_nearest(std::move(members));
}

void Shape::keep_nearest(peer::Members candidates) {
    const auto rank = [this](NodeId member) {
        return std::pair(distance_(self(), member), member);
    };
    std::erase(candidates, self());
    for (const NodeId candidate : candidates) {
        if (peer::contains(view_, candidate)) continue;
        if (view_.size() == kViewSize && rank(candidate) > rank(view_.back())) continue;
        view_.insert(std::ranges::lower_bound(view_, rank(candidate), {}, rank), candidate);
        if (view_.size() > kViewSize) view_.pop_back();
    }
}

}  // namespace asterias::gossip
