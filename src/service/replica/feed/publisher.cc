#include "service/replica/feed/publisher.h"

#include "base/mutant.h"

namespace asterias::replica {
namespace {

constexpr Duration kStreamSilenceMax = seconds(10);
constexpr size_t kUpdateBytesGoal = 1024 * 1024;
constexpr port::ScanLimit kReplayStep{.entries = 4096, .bytes = 256 * 1024};
constexpr size_t kReadingMax = 2;

// Adds the events of a record that were asked for, until the answer is full. Returns false then.
bool take_events(const feed::Replay& replay, feed::Events events, size_t& bytes,
                 feed::Replayed& replayed) {
    for (feed::Event& event : events) {
        if (event.at < replay.from || event.at >= replay.until || !replay.filter.matches(event))
            continue;
        if (bytes >= kReplayStep.bytes) {
            replayed.next = event.at;
            return false;
        }
        bytes += event.bytes();
        replayed.events.push_back(std::move(event));
    }
    return true;
}

}  // namespace

void Publisher::receive(NodeId node, const Origin& from, feed::Message message) {
    if (group_.stopped() || !group_.leading || !group_.core->ready_to_lead() ||
        applier_.is_witness())
        return send_lost(from, message.stream);
    const Gateway gateway{node, ShardId(from.ticket)};
    const auto* change = std::get_if<feed::Subscribe>(&message.body);
    if (change && change->serial == 1) streams_[gateway] = {from, message.stream};
    const auto found = streams_.find(gateway);
    if (found == streams_.end() || found->second.id != message.stream)
        return send_lost(from, message.stream);
    if (!change) {
        replays_.push_back({gateway, message.stream, std::get<feed::Replay>(message.body)});
    } else if (change->serial == found->second.received + 1) {
        subscribe(found->second, *change);
    } else {
        streams_.erase(found);
        return send_lost(from, message.stream);
    }
    group_.wake();
}

void Publisher::subscribe(Stream& stream, const feed::Subscribe& change) {
    stream.received = change.serial;
    stream.heard = group_.now();
    for (const feed::Filter& filter : change.removed)
        stream.filters.erase(filter);
    for (const feed::Filter& filter : change.added)
        stream.filters[filter] = true;
    const bool waits = !change.added.empty();
    stream.unconfirmed.emplace_back(change.serial, waits ? group_.core->last_index() : LogIndex());
}

void Publisher::propose(LogIndex entry, feed::Events events) {
    if (has_streams() && !events.empty()) proposed_.emplace_back(entry, std::move(events));
}

void Publisher::run() {
    if (streams_.empty() && proposed_.empty() && replays_.empty()) return;
    const LogIndex commit = group_.core->commit();
    for (; !proposed_.empty() && proposed_.front().first <= commit; proposed_.pop_front())
        for (auto& [gateway, stream] : streams_)
            for (const feed::Event& event : proposed_.front().second)
                add(stream, event);
    for (auto it = streams_.begin(); it != streams_.end();) {
        Stream& stream = it->second;
        const uint64_t confirmed = stream.update.confirmed;
        for (auto& open = stream.unconfirmed; !open.empty() && open.front().second <= commit;
             open.pop_front())
            stream.update.confirmed = open.front().first;
        const bool has_news = stream.update.confirmed != confirmed || stream.update_bytes > 0;
        if (has_news) send_update(stream, feed::Position::behind(commit));
        if (!has_news || group_.parts.host.has_room(stream.origin)) {
            ++it;
            continue;
        }
        send_lost(stream.origin, stream.id);
        it = streams_.erase(it);
    }
    if (!replays_.empty()) start_replays();
}

void Publisher::add(Stream& stream, const feed::Event& event) {
    bool wanted = !event.names_key(), with_value = false;
    if (!wanted)
        stream.filters.for_each_match(event, [&](const feed::Filter& filter, bool) {
            with_value |= filter.kind != feed::Filter::Kind::Names;
            wanted |=
                filter.kind == feed::Filter::Kind::Names || event.change != feed::Change::Step;
        });
    if (!wanted) return;
    if (stream.update_bytes >= kUpdateBytesGoal) send_update(stream, event.at);
    feed::Event& added = stream.update.events.emplace_back(event);
    if (!with_value) added.value.reset();
    stream.update_bytes += added.bytes();
}

void Publisher::send_update(Stream& stream, feed::Position next) {
    feed::Update update{++stream.sent, stream.update.confirmed, next,
                        applier_.history().state().is_on(),
                        std::exchange(stream.update.events, {})};
    stream.update_bytes = 0;
    group_.parts.host.send_feed(stream.origin, {group_.id(), stream.id, std::move(update)});
}

void Publisher::send_lost(const Origin& to, uint64_t stream) {
    const NodeId leader = group_.stopped() ? NodeId() : group_.core->leader();
    group_.parts.host.send_feed(to, {group_.id(), stream, feed::Lost{leader}});
}

void Publisher::tick() {
    std::erase_if(streams_, [now = group_.now()](const auto& entry) {
        return now - entry.second.heard > kStreamSilenceMax;
    });
    if (!replays_.empty()) start_replays();
}

void Publisher::lose() {
    for (const auto& [gateway, stream] : std::exchange(streams_, {}))
        send_lost(stream.origin, stream.id);
    proposed_.clear();
    replays_.clear();
}

// ------------------------------------------------------------------------------- replays

std::optional<feed::Replayed> Publisher::without_reading(const feed::Replay& replay) const {
    using Status = feed::Replayed::Status;
    const AppliedHistory& history = applier_.history();
    const bool is_applied = feed::Position::behind(applier_.applied().index) >= replay.until;
    const bool is_empty = replay.from >= replay.until;
    if (is_empty || (is_applied && replay.from.entry > history.last_change()))
        return feed::Replayed{replay.ticket, Status::Done, replay.until};
    if (!is_applied || history.state().has(replay.from)) return std::nullopt;
    return feed::Replayed{replay.ticket,
                          history.state().is_on() ? Status::Compacted : Status::NoHistory};
}

// A replay of the newest events waits until the engine has them.
void Publisher::start_replays() {
    for (Asked& asked : std::exchange(replays_, {})) {
        const auto stream = streams_.find(asked.gateway);
        if (stream == streams_.end() || stream->second.id != asked.stream) continue;
        // A group has no events until it is filled.
        asked.replay.from =
            std::max(asked.replay.from, feed::Position::behind(applier_.boundary().filled_at));
        if (auto known = without_reading(asked.replay)) {
            answer(asked, std::move(*known));
        } else if (reading_ < kReadingMax && applier_.history().state().has(asked.replay.from) &&
                   asked.replay.from.entry <= applier_.in_engine()) {
            ++reading_;
            group_.scope.spawn("replica.replay", read_history(std::move(asked)));
        } else {
            const LogIndex wanted = asked.replay.from.entry;
            if (applier_.in_engine() < wanted && wanted <= applier_.applied().index)
                applier_.hurry();
            replays_.push_back(std::move(asked));
        }
    }
}

port::Task<> Publisher::read_history(Asked asked) {
    const feed::Replay& replay = asked.replay;
    const LogIndex last = MUTANT(replica_feed_ahead_of_engine)
                              ? replay.until.entry
                              : std::min(replay.until.entry, applier_.in_engine());
    const auto records = co_await group_.parts.engine.scan(
        group_.parts.shard, feed::record_key(group_.id(), replay.from.entry),
        feed::record_key(group_.id(), last.next()), kReplayStep);
    --reading_;
    if (group_.stopped() || group_.scope.stop_requested()) co_return;
    if (!records) co_return group_.stop("the engine cannot read its history", records.error());
    group_.wake();
    // The oldest records may have been deleted meanwhile.
    if (!applier_.history().state().has(replay.from)) co_return replays_.push_back(asked);
    const bool is_cut = kReplayStep.reached_by(*records);
    const auto end = feed::Position::behind(is_cut ? feed::entry_of(records->back().key) : last);
    feed::Replayed replayed{replay.ticket, feed::Replayed::Status::Done,
                            std::min(end, replay.until)};
    size_t bytes = 0;
    for (const port::KeyValue& record : *records) {
        auto events = feed::decode_record(record.value);
        if (!events) co_return group_.stop("its history is damaged", events.error());
        if (!take_events(replay, std::move(*events), bytes, replayed)) break;
    }
    answer(asked, std::move(replayed));
}

void Publisher::answer(const Asked& asked, feed::Replayed replayed) {
    const auto stream = streams_.find(asked.gateway);
    if (stream != streams_.end() && stream->second.id == asked.stream)
        group_.parts.host.send_feed(stream->second.origin,
                                    {group_.id(), asked.stream, std::move(replayed)});
}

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
