#include "service/replica/feed/recorder.h"

namespace asterias::replica {

void Recorder::follow_catalogue() {
    if (!writer_) {
        writer_.emplace(group_.id(), applier_.history().state(), group_.core->last_index(),
                        now_ms());
        generation_ = 0;
    }
    const auto known = group_.parts.host.known_catalogue();
    if (!known || std::exchange(generation_, known->generation) == known->generation) return;
    const catalogue::Settings settings = group_.parts.host.settings(group_.id());
    writer_->follow({generation_, {settings.history_ms, settings.history_bytes}});
}

size_t Recorder::logged_bytes(const feed::Events& events) const {
    return writer_->records() ? feed::bytes_of(events) : 0;
}

void Recorder::add(feed::Events events, feed::Author author, Round& round) {
    for (feed::Event& event : events) {
        event.at = {round.index, round.events.size()};
        event.command = static_cast<uint16_t>(round.commands);
        event.author = author;
        round.events.push_back(std::move(event));
    }
}

void Recorder::conclude(Round& round) {
    const size_t before = round.effects.writes.size();
    writer_->write(round.index, round.events, now_ms(), round.effects.writes);
    if (round.effects.writes.size() > before) round.bytes += feed::kHistoryOverheadBytes;
    publisher_.propose(round.index, std::move(round.events));
}

}  // namespace asterias::replica
