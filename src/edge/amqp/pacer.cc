#include "edge/amqp/pacer.h"

#include <algorithm>
#include <utility>

namespace asterias::edge_amqp {

void Pacer::submit(size_t cost, std::move_only_function<void()> depart) {
    cost = std::min(cost, kCostMost);
    waiting_.emplace(virtual_time_ + cost * kTicksOfCost, Waiting{cost, std::move(depart)});
    release();
}

// Over one round trip, the window changes by a quarter.
void Pacer::on_answer(size_t cost, Duration round_trip) {
    cost = std::min(cost, kCostMost);
    in_flight_ -= cost;
    if (round_trip > 2 * shortest_ + kDelayAllowed)
        window_ = std::max(kWindowLeast, window_ - cost / 4);
    else if (!waiting_.empty())
        window_ += cost / 4;
    release();
}

void Pacer::note_round_trip(NodeId leader, Duration round_trip) {
    const bool is_new = std::exchange(leader_, leader) != leader;
    shortest_ = is_new ? round_trip : std::min(shortest_, round_trip);
}

void Pacer::release() {
    while (in_flight_ < window_ && !waiting_.empty()) {
        auto next = waiting_.extract(waiting_.begin());
        virtual_time_ += next.mapped().cost * kTicksOfCost / (waiting_.size() + 1);
        in_flight_ += next.mapped().cost;
        next.mapped().depart();
    }
}

}  // namespace asterias::edge_amqp
