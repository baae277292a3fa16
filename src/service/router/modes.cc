// The commands that do not go to a leader: bounded reads (R7), and those of the mode `ap`.
#include <algorithm>

#include "core/store/calls.h"
#include "service/router/router.h"

namespace asterias::router {
namespace {

// Only a leader knows the versions of absent keys, and which keys a command may use unnamed.
bool is_plain_read(const kv::Command& command) {
    if (command.is_write() || !command.request.client.empty() || command.on_all_keys() ||
        command.facet != kv::Facet::None || command.op == kv::Op::IfVersion)
        return false;
    if (command.op == kv::Op::Batch) return std::ranges::all_of(command.batch, is_plain_read);
    const kv::CallRow* row = command.op == kv::Op::Call ? kv::find_call(command.number) : nullptr;
    return !command.keys.empty() && !(row && row->unnamed_keys);
}

}  // namespace

bool Router::is_writing(execute::StreamId stream) {
    if (!writing_) {
        writing_.emplace();
        for (const Group* g : busy_)
            for (const Flight& f : g->flights)
                if (f.write && !f.resolved) ++(*writing_)[f.stream.value];
    }
    return writing_->contains(stream.value);
}

// Nothing: the command is for the leader.
std::optional<replica::Freshness> Router::freshness_of(const Parked& what, const Wanted& wanted) {
    if (!what.demand.may_be_stale || !wanted.to || wanted.crosses || wanted.has_ap ||
        must_wait(wanted, what) || !catalogue_->has_transactions)
        return std::nullopt;
    const Group& g = groups_.at(wanted.to->group);
    const execute::Wish* wish = what.demand.wish.get();
    if (!wish && !g.usual.age_ms && !g.usual.lag) return std::nullopt;
    const dial::Choice choice = wish ? wish->choice.over(g.usual) : g.usual;
    const dial::Token* token = wish && wish->token ? &*wish->token : nullptr;
    const uint32_t age_ms = choice.age_ms.value_or(choice.lag || token ? dial::kUsualAgeMs : 0);
    if (age_ms == 0 || what.command.op == kv::Op::Version || !is_plain_read(what.command) ||
        is_writing(what.stream))
        return std::nullopt;
    replica::Freshness freshness{age_ms, choice.lag.value_or(0)};
    if (!token) return freshness;
    // The keys of a group that this catalogue does not have yet may have come from this one.
    const auto is_newer = [this](const dial::Token::Mark& mark) {
        return mark.group > groups_.rbegin()->first;
    };
    const auto needed = token->needs(g.id);
    if (!needed || std::ranges::any_of(token->marks(), is_newer)) return std::nullopt;
    freshness.at_least = *needed;
    return freshness;
}

// False: nothing was done with it.
bool Router::read_near(uint64_t serial, Parked& what, const Wanted& wanted) {
    const auto freshness = freshness_of(what, wanted);
    if (!freshness || near_reads_.size() >= options_.inflight_max) return false;
    const Group& g = groups_.at(wanted.to->group);
    const NodeId node = near_reads_.nearest(g.id, g.members);
    if (!node) return false;
    what.command.keyspace = wanted.to->id;
    ++held_[what.stream].near_reads;
    near_reads_.add({g.id, node, *freshness, serial, shard_.clock().now(), what.deadline,
                     what.stream, std::move(what.command), std::move(what.done)});
    wake();
    return true;
}

void Router::on_near_read(NearReads::Read read, std::optional<execute::Outcome> outcome) {
    if (--held_.at(read.stream).near_reads == 0) look_again(read.stream);
    const auto group = groups_.find(read.group);
    if (outcome && group != groups_.end()) {
        const Group& g = group->second;
        outcome->evidence.entries_before = g.entries_before;
        outcome->evidence.mode = g.mode;
        if (g.durations)
            g.durations->record_micros(
                static_cast<uint64_t>((shard_.clock().now() - read.begun) / microseconds(1)));
        return read.done(std::move(*outcome));
    }
    Parked what{read.deadline, read.stream, std::move(read.command), std::move(read.done)};
    const Wanted wanted = look_at(what.command);
    if (wanted.crosses || must_wait(wanted, what)) return park(read.serial, std::move(what));
    release(read.serial, std::move(what), wanted);
}

void Router::run_in_ring(Parked what, GroupId group) {
    const Instant begun = shard_.clock().now();
    auto listing = what.command.on_all_keys() ? listing_ : nullptr;
    what.command.generation = catalogue_->generation;
    rings_->run(
        {std::move(what.command), std::move(what.demand), what.deadline - begun, what.stream},
        [&clock = shard_.clock(), begun, durations = groups_.at(group).durations,
         listing = std::move(listing),
         done = std::move(what.done)](execute::Outcome outcome) mutable {
            durations->record_micros(
                static_cast<uint64_t>((clock.now() - begun) / microseconds(1)));
            outcome.listing = std::move(listing);
            done(std::move(outcome));
        });
}

}  // namespace asterias::router
