#include "lab/protocols/cut/cut.h"

#include "base/mutant.h"

namespace asterias::cut {

Core::Core(NodeId self, peer::Members neighbours, ReadState read_state)
    : Sender(self), neighbours_(std::move(neighbours)), read_state_(std::move(read_state)) {
    std::erase(neighbours_, self);
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::on(NodeId from, const Payload& payload) {
    for (auto& [id, open] : open_)
        if (peer::contains(open.unmarked, from) || MUTANT(cut_recorded_past_marker))
            open.part.in_flight.emplace_back(from, payload.value);
    received_.push_back(payload.value);
}

void Core::on(NodeId from, const Marker& marker) {
    if (!open_.contains(marker.id)) {
        open_[marker.id] = {{marker.id, read_state_(), {}}, neighbours_};
        send_to_others(neighbours_, marker);
    }
    Open& open = open_[marker.id];
    std::erase(open.unmarked, from);
    if (!open.unmarked.empty()) return;
    if (MUTANT(cut_state_read_late)) open.part.state = read_state_();
    finished_.push_back(std::move(open.part));
    open_.erase(marker.id);
}

}  // namespace asterias::cut
