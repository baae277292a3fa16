#include "edge/mqtt/outbox.h"

namespace asterias::edge_mqtt {
namespace {

constexpr size_t kBytesOfPlace = 320, kBytesOfOutdated = 80;  // the nodes of the containers

}  // namespace

bool WaitingRoom::has_from(uint64_t sender) const {
    const auto first = by_sender_.lower_bound({sender, 0});
    return first != by_sender_.end() && first->first == sender;
}

bool WaitingRoom::add(Live live) {
    const uint64_t barrier = live.origin.barrier(), place = ++last_place_;
    by_barrier_.emplace(barrier, place);
    by_sender_.emplace(live.origin.session, place);
    bytes_ += kBytesOfPlace + live.message.bytes();
    all_.emplace(place, std::move(live));
    if (barrier <= std::max(sent_through_, highest_barrier_)) return false;
    highest_barrier_ = barrier;
    return true;
}

WaitingRoom::Live WaitingRoom::take(uint64_t place) {
    Live live = std::move(all_.extract(place).mapped());
    by_barrier_.erase({live.origin.barrier(), place});
    by_sender_.erase({live.origin.session, place});
    bytes_ -= kBytesOfPlace + live.message.bytes();
    return live;
}

std::vector<WaitingRoom::Live> WaitingRoom::take_ready() {
    std::vector<uint64_t> places;
    for (const auto& [barrier, place] : by_barrier_) {
        if (barrier > sent_through_) break;
        places.push_back(place);
    }
    std::ranges::sort(places);
    std::vector<Live> ready;
    ready.reserve(places.size());
    for (const uint64_t place : places)
        ready.push_back(take(place));
    return ready;
}

std::vector<WaitingRoom::Live> WaitingRoom::take_before(const mqtt::Origin& stored,
                                                        bool are_retained_due) {
    std::vector<Live> earlier;
    while (stored.session && has_from(stored.session)) {
        const uint64_t place = by_sender_.lower_bound({stored.session, 0})->second;
        if (all_.at(place).origin.stamp >= stored.stamp) break;
        const std::string_view topic = earlier.emplace_back(take(place)).message.topic.view();
        if (are_retained_due && outdated_.emplace(topic).second)
            bytes_ += kBytesOfOutdated + topic.size();
    }
    return earlier;
}

void WaitingRoom::forget_outdated() {
    for (const std::string& topic : outdated_)
        bytes_ -= kBytesOfOutdated + topic.size();
    outdated_.clear();
}

}  // namespace asterias::edge_mqtt
