#include "edge/mqtt/arrivals.h"

#include "edge/mqtt/limits.def"

namespace asterias::edge_mqtt {

void Arrivals::note_parcel_for(std::string_view door) {
    auto found = doors_.find(door);
    if (found == doors_.end()) {
        // A door gets a new name at each start of its node.
        std::erase_if(doors_, [this](const auto& one) {
            return !one.second.is_awaited && !post_.is_reachable(one.first);
        });
        found = doors_.try_emplace(std::string(door)).first;
    }
    found->second.has_had_parcel = true;
}

void Arrivals::await(uint64_t round, port::Callback ended) {
    (round == begun_ ? this_round_ : next_round_).push_back(std::move(ended));
    if (begun_ == ended_) begin_round();
}

void Arrivals::begin_round() {
    ++begun_;
    this_round_ = std::exchange(next_round_, {});
    for (auto& [name, door] : doors_) {
        if (!std::exchange(door.has_had_parcel, false) || !post_.is_reachable(name)) continue;
        door.is_awaited = !door.is_silent;
        awaited_ += door.is_awaited;
        post_.ask(name, begun_);
    }
    timer_.start(awaited_ > 0 ? kArrivalTime : Duration(), [this] { end_round(); });
}

void Arrivals::on_answer(std::string_view door, uint64_t round) {
    const auto found = doors_.find(door);
    if (found == doors_.end()) return;
    found->second.is_silent = false;
    if (round == begun_ && std::exchange(found->second.is_awaited, false) && --awaited_ == 0)
        timer_.start(Duration(), [this] { end_round(); });
}

void Arrivals::end_round() {
    for (auto& [name, door] : doors_)
        door.is_silent |= std::exchange(door.is_awaited, false);
    awaited_ = 0;
    ended_ = begun_;
    auto waiting = std::exchange(this_round_, {});
    if (!next_round_.empty()) begin_round();
    for (port::Callback& ended : waiting)
        ended();
}

}  // namespace asterias::edge_mqtt
