// Flights that the commands of a pipeline share (R10).
#include "facet/script/call.h"
#include "service/router/router.h"

namespace asterias::router {

bool Router::may_follow(const Flight& f, const kv::Command& command) const {
    if (command.keys.size() != 1 || command.facet != kv::Facet::None || !command.fence.empty() ||
        !command.request.client.empty() || command.is_write() != f.write)
        return false;
    if (f.script == Script::None) return !kv::uses_scripts(command);
    // The same script stays in its group too, and needs no source if the first one has none.
    const kv::Command& first = f.command();
    return f.script == Script::Followed && command.op == first.op &&
           command.number == first.number &&
           command.values[kv::kScriptName] == first.values[kv::kScriptName] &&
           first.values[kv::kScriptAttached].empty();
}

[[gnu::flatten]] bool Router::follow(execute::StreamId stream, kv::Command& command, size_t bytes,
                                     uint64_t label) {
    Flight* const f = open_flight_;
    if (!f || f->stream != stream || f->run->size() == f->run->capacity() ||
        !replica::may_share_run(bytes) || !may_follow(*f, command))
        return false;
    const Partition holder = catalogue_->holder_of(command.keys.front().view(), command.database);
    if (holder.id != f->command().keyspace || !turn_to(holder.group)) return false;
    Group& g = *last_group_;
    if (g.next_ticket - g.first_ticket >= options_.inflight_max) return false;
    if (!followed_.empty()) note_follower(stream, next_serial_);
    ++next_serial_;
    ++uncounted_;
    command.keyspace = holder.id;
    f->run->emplace_back(g.next_ticket++, f->write ? g.next_sequence++ : 0, 0U, std::move(command),
                         f->sent->stream, bytes, replica::Freshness(), label);
    g.flights.emplace_back();
    if (f->followers++ == 0)
        f->shared_done = std::make_shared<execute::Completion>(std::move(f->done));
    return true;
}

// Gives each unanswered command of the flight at this place a flight and a completion of its own.
void Router::split(Group& g, size_t index) {
    Flight* const first = g.flights[index].get();
    if (!first || !first->shared_done) return;
    open_flight_ = nullptr;
    const auto done = std::move(first->shared_done);
    const size_t followers = std::exchange(first->followers, 0);
    for (size_t i = 0; i <= followers; ++i) {
        auto& f = g.flights[index + i];
        if (i > 0) f = std::make_unique<Flight>(Journey(*first), first->sent + i);
        f->serial += i;
        if (f->sent->follower) f->demand.may_be_stale = false;  // only the first has said so
        f->done = [done, label = f->sent->follower](execute::Outcome outcome) {
            outcome.follower = label;
            (*done)(std::move(outcome));
        };
    }
    first->run.swap(g.flights[index + followers]->run);
    if (first->write && writing_) writing_->at(first->stream.value) += followers;
    if (first->script == Script::Followed) followed_.at(first->stream.value).scripts += followers;
    if (first->stray) held_.at(first->stream).strays += followers;
}

void Router::split_all(Group& g) {
    for (size_t i = 0; i < g.flights.size(); ++i)
        split(g, i);
}

// Requires: this place is null. Returns false if its command is answered already.
bool Router::split_around(Group& g, size_t index) {
    size_t first = index;
    while (first > 0 && !g.flights[first])
        --first;
    if (!g.flights[first] || first + g.flights[first]->followers < index) return false;
    split(g, first);
    return true;
}

// Passes on the reply to the first unanswered command of the flight, which moves on to the next.
[[gnu::flatten]] void Router::land_shared(Group& g, size_t index, NodeId from,
                                          replica::Answer& answer, Instant now) {
    const auto place =
        index == 0 ? g.flights.begin() : g.flights.begin() + static_cast<ptrdiff_t>(index);
    Flight& f = **place;
    if (g.durations)
        g.durations->record_micros(static_cast<uint64_t>((now - f.begun) / microseconds(1)));
    const uint64_t label = f.sent->follower;
    execute::Completion& done = *f.shared_done;
    std::shared_ptr<execute::Completion> last;
    f.has_advanced = true;
    if (f.followers == 0) {
        last = std::move(f.shared_done);
        mark_resolved(f);
    } else {
        --f.followers;
        ++f.sent;
        ++f.serial;
        place->swap(*std::next(place));
    }
    if (index == 0) drop_resolved(g);
    done({std::move(answer.reply), g.evidence(from, answer), nullptr, label});
}

}  // namespace asterias::router
