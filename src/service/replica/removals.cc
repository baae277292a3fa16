#include "service/replica/removals.h"

namespace asterias::replica {

void Removals::reset() {
    sweeper_.reset();
    evictor_.reset();
    results_.reset();
    swept_through_ = evicted_through_ = {};
}

void Removals::search() {
    if (!group_.keyspace || !group_.core->ready_to_lead()) return;
    if (applier_.boundary().restoring) return;  // a collection may still lack elements
    if (sweeper_.is_due(group_.parts.shard.clock().wall().millis(), group_.now()))
        group_.scope.spawn("replica.sweep", sweep_pass(sweeper_.begin()));
    results_.search();
    evictor_.wrote(applier_.applied_bytes() -
                   std::exchange(applied_bytes_, applier_.applied_bytes()));
    const catalogue::Settings settings = group_.parts.surroundings.settings(group_.id());
    // The last deletions must not be counted again.
    if (!applier_.census().complete() || applier_.applied().index < evicted_through_ ||
        !evictor_.is_due(settings, group_.now()))
        return;
    const Survey survey{group_.id(), group_.keyspace, settings,
                        Prng(group_.parts.shard.entropy().next()), evictor_.hand()};
    group_.scope.spawn("replica.evict", evict_pass(std::make_shared<Survey>(survey),
                                                   evictor_.begin(settings, group_.now())));
}

port::Task<> Removals::sweep_pass(Sweeper::Pass pass) {
    const auto& clock = group_.parts.shard.clock();
    auto found =
        co_await group_.parts.engine.scan(group_.parts.shard, pass.from, pass.to, Sweeper::kStep);
    if (group_.stopped() || sweeper_.pass() != pass.number) co_return;
    // What this leader proposed is in its overlay; what others did has to be in the engine.
    if (found && applier_.is_uncovered() && !applier_.write_to_engine())
        co_return sweeper_.give_up(clock.now());
    std::vector<Bytes> keys;
    std::optional<Error> error;
    if (found) {
        keys = sweeper_.take(*found, clock.wall().millis(), clock.now(), spares_);
        const auto heads =
            co_await group_.parts.engine.heads(group_.parts.shard, keys, kv::kHeadBytes);
        if (group_.stopped() || sweeper_.pass() != pass.number) co_return;
        if (heads) {
            sweeper_.judge(keys, *heads);
            if (sweeper_.front()) group_.wake();
            co_return;
        }
        error = heads.error();
    } else {
        error = found.error();
    }
    sweeper_.give_up(clock.now());
    group_.note_damage("the engine cannot read its keys", *error);
}

port::Task<> Removals::evict_pass(std::shared_ptr<Survey> survey, uint64_t pass) {
    const std::shared_ptr<port::EngineSnapshot> view = group_.parts.engine.snapshot();
    co_await group_.parts.engine.visit(
        group_.parts.shard, view, [survey](port::EngineSnapshot& frozen) { survey->look(frozen); });
    if (group_.stopped() || evictor_.pass() != pass) co_return;
    const std::vector<Bytes> keys = evictor_.take(*survey, spares_);
    if (survey->error) group_.note_damage("the engine cannot read its keys", *survey->error);
    if (!keys.empty()) {
        const auto heads =
            co_await group_.parts.engine.heads(group_.parts.shard, keys, kv::kHeadBytes);
        if (group_.stopped() || evictor_.pass() != pass) co_return;
        if (heads)
            evictor_.judge(group_.id(), keys, *heads, survey->written_before);
        else
            group_.note_damage("the engine cannot read its keys", heads.error());
    }
    evictor_.end(group_.now());
    group_.wake();
}

void Removals::touch(const kv::Write& write) {
    if (write.until.empty()) {
        sweeper_.touch(write.key);
        evictor_.touch(write.key);
    } else {
        sweeper_.touch_all();
        evictor_.touch_all();
    }
}

Removal Removals::front() {
    const auto whole = [this](const Bytes& key, const Bytes& entry, const Bytes& collection) {
        Removal removal{key, {}};
        if (!entry.empty()) removal.writes.push_back({entry, {}});
        if (!collection.empty())
            removal.writes.push_back(
                {kv::garbage_key(group_.id(), key, collection.view()), kv::kPresent});
        removal.writes.push_back({key, {}});
        return removal;
    };
    if (const auto* next = evictor_.front())
        return whole(next->first, next->second.deadline_entry, next->second.collection);
    if (!sweeper_.front()) return {*results_.front(), {{*results_.front(), {}}}};
    const auto& [key, due] = *sweeper_.front();
    if (due.expired) return whole(key, due.entry, due.collection);
    return due.fields ? Removal{key, {}, due.at_ms} : Removal{key, {{due.entry, {}}}};
}

void Removals::pop(LogIndex entry) {
    if (evictor_.front()) {
        evicted_.add();
        evicted_through_ = entry;
        return evictor_.pop();
    }
    if (!sweeper_.front()) return results_.pop();
    const Sweeper::Due& due = sweeper_.front()->second;
    note_expired(due.expired);
    // The command that expires fields takes the entry of the index along, unless it is dropped.
    if (due.fields)
        sweeper_.look_again(due.at_ms, group_.now());
    else
        swept_through_ = entry;
    sweeper_.pop();
}

}  // namespace asterias::replica
