#include "service/node/shard/shard_stream.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/stream/rows.h"
#include "port/co_try.h"
#include "service/replica/leader/stream_pause.h"

namespace asterias::node {
namespace {

constexpr Duration kLimitInterval = milliseconds(200);
constexpr size_t kCatalogueReadBytes = size_t{1024} * 1024;
// A run must fit into a frame, as each single entry does.
constexpr size_t kRunBytesMost = size_t{16} * 1024 * 1024;
constexpr std::array kBothJournals{JournalKind::Main, JournalKind::Bulk};

stream::Run run_of(GroupId group, LogIndex after, std::vector<wire::Entry> entries) {
    stream::Run run{group, after, after};
    size_t bytes = 0;
    for (wire::Entry& entry : entries) {
        bytes += entry.payload.size();
        if (bytes > kRunBytesMost && run.through > after) break;
        run.through = entry.index;
        if (entry.kind == wire::EntryKind::Effects)
            run.effects.push_back({entry.index, std::move(entry.payload)});
    }
    return run;
}

}  // namespace

struct ShardStream::Confirming {
    explicit Confirming(port::Shard& shard) : changed(shard) {}
    void give_up() {
        is_late = true;
        changed.notify();
    }

    std::vector<stream::Position> confirmed;
    size_t waiting = 0;
    bool is_late = false;
    port::Signal changed;
};

// --- holding -------------------------------------------------------------------------------------

void ShardStream::follow_catalogue() {
    readers_ = stream::readers_of(*catalogue_.known());
    for (const stream::Reader reader : {stream::Reader::Store, stream::Reader::Standby})
        if (!readers_.has(reader)) released_[std::to_underlying(reader)].reset();
    replicas_.journals().open_with_hold(readers_.any());
    const std::string label = "shard=\"" + to_string(context_.shard.id()) + "\"";
    auto& held = context_.registry.gauge(
        "asterias_journal_held_bytes",
        "Size of the segments that are kept only for backups or a standby site, in bytes.", label);
    auto& dropped = context_.registry.counter(
        "asterias_journal_held_entries_dropped_total",
        "Entries deleted for lack of space before the backup or the standby had them.", label);
    if (readers_.any() && !metrics_) metrics_.emplace(held, dropped);
    if (metrics_) apply_limit();
}

void ShardStream::tick() {
    if (metrics_ && context_.shard.clock().now() >= next_limit_) apply_limit();
}

// The shards have equal shares. A journal gets half of its shard's, and what the other leaves.
void ShardStream::apply_limit() {
    next_limit_ = context_.shard.clock().now() + kLimitInterval;
    const Journals& journals = replicas_.journals();
    const uint64_t share =
        context_.options.stream_retained_bytes_max / context_.shard.shard_count();
    for (const JournalKind kind : kBothJournals) {
        OpenJournal* const journal = journals.find(kind);
        if (!journal) continue;
        const uint64_t others = journals.usage().held_bytes - (*journal)->usage().held_bytes;
        const uint64_t limit = share - std::min(others, share / 2);
        (*journal)->hold(readers_.any() ? std::optional(limit) : std::nullopt);
    }
    const journal::Journal::Usage usage = journals.usage();
    metrics_->held_bytes.set(static_cast<int64_t>(usage.held_bytes));
    metrics_->given_up.add(usage.given_up_entries -
                           std::exchange(given_up_, usage.given_up_entries));
}

void ShardStream::release(stream::Reader reader, std::vector<stream::Position> positions) {
    if (context_.closing || !readers_.has(reader)) return;
    released_[std::to_underlying(reader)] = std::move(positions);
    for (const JournalKind kind : kBothJournals)
        if (OpenJournal* const journal = replicas_.journals().find(kind))
            (*journal)->release_held(std::bind_front(&ShardStream::released, this));
}

LogIndex ShardStream::released(GroupId group) const {
    LogIndex through(UINT64_MAX);
    for (const stream::Reader reader : {stream::Reader::Store, stream::Reader::Standby}) {
        if (!readers_.has(reader)) continue;
        const auto& positions = released_[std::to_underlying(reader)];
        if (!positions) return {};
        const auto found =
            std::ranges::lower_bound(*positions, group, {}, &stream::Position::group);
        if (found != positions->end() && found->group == group)
            through = std::min(through, found->index);
        else if (!catalogue_.known()->has_removed(group))
            return {};
    }
    return through;
}

// --- reading -------------------------------------------------------------------------------------

port::Task<Result<ShardStream::Entries>> ShardStream::entries(GroupId group, LogIndex after,
                                                              size_t bytes) {
    Entries found{.run = {group, after, after}};
    const Journals& journals = replicas_.journals();
    for (const JournalKind kind : kBothJournals) {
        OpenJournal* const journal = journals.find(kind);
        if (context_.closing) co_return fail(Errc::Closed, "the node is stopping");
        if (!journal) continue;
        const replica::Replica* const replica =
            journals.kind_of(group) == kind ? replicas_.find(group) : nullptr;
        found.has_leader |= replica && replica->leader();
        const LogIndex through = replica ? replica->committed_in_journal() : LogIndex();
        auto read = co_await (*journal)->read_committed(group, after, through, bytes);
        if (!read && read.error().code == Errc::Limit) co_return std::unexpected(read.error());
        if (!read) {
            context_.log.warn("group " + to_string(group) + ": entry " + to_string(after.next()) +
                              " cannot be read from the journal: " + read.error().describe());
            found.is_gap = true;
            continue;
        }
        found.committed = std::max(found.committed, read->last);
        found.is_gap |= read->is_gap;
        if (read->is_gap || read->last <= after) continue;
        found.run = run_of(group, after, std::move(read->entries));
        found.is_gap = false;
        break;
    }
    co_return found;
}

// --- moments -------------------------------------------------------------------------------------

std::vector<stream::Position> ShardStream::pause(uint64_t moment, Duration limit) {
    if (confirming_) confirming_->give_up();
    moment_ = moment;
    paused_.clear();
    copies_.clear();
    if (context_.closing) return {};
    for (const auto& [group, replica] : replicas_.all()) {
        if (replicas_.changing(group) || !replica->pause().leading_term()) continue;
        if (group == kSystemGroup) {
            catalogue_before_ = catalogue_.newest();
            system_applied_ = replica->committed_in_journal();
        }
        if (catalogue_.known()->ring_copy(group))
            copies_.push_back({group, replica->committed_in_journal()});
        else if (const auto index = replica->pause().begin(moment, limit))
            paused_.push_back({group, *index});
    }
    std::vector<stream::Position> all = paused_;
    all.insert(all.end(), copies_.begin(), copies_.end());
    return all;
}

port::Task<std::vector<stream::Position>> ShardStream::resume(uint64_t moment, Duration within) {
    if (moment != moment_ || context_.closing) co_return std::vector<stream::Position>();
    moment_ = 0;
    const auto state = confirming_ = std::make_shared<Confirming>(context_.shard);
    state->confirmed = copies_;
    for (const stream::Position& position : paused_) {
        replica::Replica* const replica = replicas_.find(position.group);
        if (!replica || replicas_.changing(position.group)) continue;
        ++state->waiting;
        replica->pause().end(moment, [state, position](bool is_confirmed) {
            if (is_confirmed || MUTANT(moment_not_confirmed)) state->confirmed.push_back(position);
            if (--state->waiting == 0) state->changed.notify();
        });
    }
    const auto timer = context_.shard.timers().after(within, [state] { state->give_up(); });
    while (state->waiting > 0 && !state->is_late)
        co_await state->changed.wait();
    context_.shard.timers().cancel(timer);
    co_return state->confirmed;
}

void ShardStream::close() {
    if (confirming_) confirming_->give_up();
}

port::Task<Result<CataloguePtr>> ShardStream::catalogue_at(LogIndex index) {
    CataloguePtr found = catalogue_before_;
    if (!found) co_return fail(Errc::Unavailable, "this node did not lead `system`");
    if (found->generation == catalogue_.newest()->generation) co_return found;
    const Bytes key = catalogue::record_key();
    for (LogIndex after = system_applied_; after < index;) {
        const Entries read = CO_TRY(co_await entries(kSystemGroup, after, kCatalogueReadBytes));
        if (read.run.through == after)
            co_return fail(Errc::Unavailable, "the last entries of `system` cannot be read");
        after = read.run.through;
        for (const stream::Effects& effects : read.run.effects) {
            if (effects.index > index) break;
            const auto writes = CO_TRY(stream::writes_of(kSystemGroup, effects.payload));
            for (const kv::Write& write : writes) {
                if (write.key != key || write.record.empty()) continue;
                const kv::Record record = CO_TRY(kv::decode_record(write.record));
                found = std::make_shared<catalogue::Catalogue>(
                    CO_TRY(read_catalogue(context_.identity.founding, record.value)));
            }
        }
    }
    co_return found;
}

}  // namespace asterias::node
