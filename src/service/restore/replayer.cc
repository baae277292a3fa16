#include "service/restore/replayer.h"

#include <map>
#include <ranges>

#include "core/backup/layout.h"
#include "core/restore/choice.h"
#include "core/restore/moment.h"
#include "core/stream/rows.h"
#include "core/trust/identity.h"
#include "core/trust/trust.h"
#include "port/co_try.h"

namespace asterias::restore {
namespace {

// A replay is repeated if a listing had omitted files, or for a moment just before a gap.
constexpr int kReplaysMost = 4;

// How much of a group is rebuilt. Every group may have decided a transaction of another one.
enum class Share : uint8_t { All, SomeElements, Transactions };

bool is_in(kv::Space space, const Bytes& key) {
    return key.view().starts_with(static_cast<char>(space));
}

// One replay from one backup to one moment.
class Replay {
public:
    Replay(Reader& reader, port::Engine& engine, const ReplayOptions& options,
           const History& history, const backup::Backup& backup, const Found& target)
        : reader_(reader),
          engine_(engine),
          options_(options),
          backup_(backup),
          target_(target),
          writer_(engine, [&reader](Duration time) { return reader.rest(time); }),
          coverage_(backup),
          mixture_(history) {
        // A shipper repeats the numbers that the one before it had used but not recorded. So the
        // last whole moment before the target may be in a segment with a higher number.
        for (const backup::SegmentName& name : history.segments)
            if (name.number >= backup.first_segment &&
                (name.number <= target.segment.number || name.shift < target.segment.shift))
                segments_.push_back(name);
        for (const stream::Position& position : target.moment.groups)
            ends_[position.group] = position.index;
    }

    // The catalogue says which other groups are selected, so `system` comes first.
    port::Task<Result<>> load_bases() {
        writer_.clear();
        std::vector<File> files;
        if (const backup::Base* system = backup_.base_of(kSystemGroup)) add_files(*system, files);
        CO_TRY(co_await load(std::exchange(files, {})));
        if (catalogue_.keyspaces.empty())
            co_return fail(Errc::Corrupt, "a backup lacks the list of keyspaces");
        for (const backup::Base& base : backup_.bases)
            if (base.group != kSystemGroup && ends_.contains(base.group)) add_files(base, files);
        co_return co_await load(std::move(files));
    }

    // A lost segment is no error here, because another file may have the same entries.
    port::Task<Result<>> apply_segments() {
        std::vector<std::string> files;
        files.reserve(segments_.size());
        for (const backup::SegmentName& name : segments_)
            files.push_back(backup::file_of(name));
        reader_.expect(std::move(files));
        uint64_t next = backup_.first_segment;
        for (const backup::SegmentName& name : segments_) {
            const bool is_needed = name.number <= target_.segment.number;
            if (is_needed && name.number > std::max<uint64_t>(next, 1))
                note_loss("segment " + std::to_string(name.number - 1) + " is missing");
            next = name.number + 1;
            const auto segment = co_await reader_.segment_of(name);
            if (!segment && !backup::is_loss(segment.error()))
                co_return std::unexpected(segment.error());
            if (segment)
                CO_TRY(apply(*segment));
            else if (is_needed)
                note_loss(segment.error().context);
            CO_TRY(co_await end_file());
        }
        co_return co_await writer_.flush();
    }

    // This includes the copies of `ap` keyspaces, because one lost file may break all of them.
    bool is_whole(const stream::Moment& moment) const {
        return std::ranges::all_of(moment.groups, [this](const stream::Position& position) {
            return coverage_.has(position);
        });
    }

    // Requires: the target is whole.
    port::Task<Result<>> finish(Replayed& result) {
        if (catalogue_.generation != target_.moment.generation)
            co_return fail(Errc::Corrupt, "the list of keyspaces does not belong to the moment");
        const std::map<GroupId, txn::Ledger> ledgers = CO_TRY(read_ledgers());
        const IsDecided is_decided = [&ledgers](GroupId anchor, const txn::Id& id) {
            const auto found = ledgers.find(anchor);
            return found != ledgers.end() && found->second.is_committed(id);
        };
        for (const auto& [group, ledger] : ledgers) {
            std::vector<kv::Write> writes = CO_TRY(settle(ledger, is_decided));
            CO_TRY(add(group, std::move(writes)));
        }
        CO_TRY(co_await writer_.flush());
        result.moment = target_.moment;
        result.catalogue = catalogue_;
        for (const stream::Position& position : target_.moment.groups)
            result.groups.insert(position.group);
        co_return Result<>();
    }

    std::optional<Found> last_whole;  // the last moment on the way that the wish allows
    std::string loss;                 // the first file that was lost after it
    std::optional<int64_t> next_ms;   // the label of the first moment after it

private:
    struct File {
        GroupId group;
        std::string name;
        uint64_t bytes;
    };

    // A group that the catalogue does not have yet is rebuilt until the catalogue has it.
    Share share_of(GroupId group) const {
        const catalogue::Keyspace* owner = owner_of(catalogue_, group);
        if (!owner) return Share::All;
        if (!options_.selection.has(owner->name)) return Share::Transactions;
        const bool is_narrow = options_.selection.bulk_prefixes && kv::is_bulk(owner->facet());
        return is_narrow ? Share::SomeElements : Share::All;
    }

    // True if a key in [first, last] may be needed. An empty `last` has no bound.
    bool needs(Share share, const Bytes& first, const Bytes& last) const {
        if (share == Share::Transactions) {
            constexpr auto kSpace = static_cast<uint8_t>(kv::Space::Prepared);
            return (first.empty() || first[0] <= kSpace) && (last.empty() || last[0] >= kSpace);
        }
        constexpr size_t kOwn = kv::kElementPrefixBytes;
        if (share == Share::All || !is_in(kv::Space::Elements, first) || first.size() < kOwn ||
            !last.view().starts_with(first.view().substr(0, kOwn)))
            return true;
        return options_.selection.has_bulk_between(first.view().substr(kOwn),
                                                   last.view().substr(kOwn));
    }

    void add_files(const backup::Base& base, std::vector<File>& files) const {
        const Share share = share_of(base.group);
        for (size_t i = 0; i < base.chunks.size(); ++i) {
            const backup::Chunk& chunk = base.chunks[i];
            const Bytes end = i + 1 < base.chunks.size() ? base.chunks[i + 1].from : Bytes();
            if (chunk.bytes > 0 && needs(share, chunk.from, end))
                files.push_back(
                    {base.group, backup::file_of(backup_.timeline.id, chunk), chunk.bytes});
        }
    }

    port::Task<Result<>> load(std::vector<File> files) {
        std::vector<std::string> names;
        names.reserve(files.size());
        for (const File& file : files)
            names.push_back(file.name);
        reader_.expect(std::move(names));
        chunks_ += files.size();
        for (const File& file : files) {
            const std::vector<stream::Row> rows =
                CO_TRY(co_await reader_.rows_of(file.name, file.bytes));
            const Share share = share_of(file.group);
            for (const stream::Row& row : rows)
                CO_TRY(add(share, {row.key, row.record}));
            CO_TRY(co_await end_file());
        }
        co_return Result<>();
    }

    port::Task<Result<>> end_file() {
        if (options_.progress) options_.progress(++files_done_, chunks_ + segments_.size());
        return writer_.flush();  // its writes keep the whole file in memory
    }

    Result<> add(Share share, kv::Write write) {
        if (write.key == catalogue_key_) {
            const kv::Record record = TRY(kv::decode_record(write.record));
            catalogue_ = TRY(catalogue::decode_catalogue(record.value));
        }
        if (is_in(kv::Space::Garbage, write.key) || is_in(kv::Space::Deadlines, write.key))
            return {};
        if (needs(share, write.key, write.until.empty() ? write.key : write.until))
            writer_.add(std::move(write));
        return {};
    }

    Result<> add(GroupId group, std::vector<kv::Write> writes) {
        const Share share = share_of(group);
        for (kv::Write& write : writes)
            TRY(add(share, std::move(write)));
        return {};
    }

    Result<> apply(const stream::Run& run) {
        const std::optional<LogIndex> after = coverage_.add(run);
        const auto end = ends_.find(run.group);
        if (!after || end == ends_.end()) return {};
        for (const stream::Effects& entry : run.effects) {
            if (entry.index <= *after || entry.index > end->second) continue;
            // No key names the elements of garbage, so deleting them would only cost time.
            auto writes =
                TRY(stream::writes_of(run.group, entry.payload, stream::Garbage::AsRecord));
            TRY(add(run.group, std::move(writes)));
        }
        return {};
    }

    Result<> apply(const backup::Segment& segment) {
        if (!backup::is_one_history(segment.lineage, target_.lineage)) return {};
        TRY(mixture_.add(segment));
        for (const stream::Run& run : segment.runs)
            TRY(apply(run));
        const Wish& wish = options_.wish;
        for (const stream::Moment& moment : segment.moments) {
            const bool is_later = !last_whole || moment.number > last_whole->moment.number;
            if (is_later && !next_ms) next_ms = moment.label_ms;
            if (moment.number >= target_.moment.number || !is_whole(moment) ||
                moment.label_ms > wish.to_ms.value_or(INT64_MAX))
                continue;
            loss.clear();
            if (is_later && (wish.allows_inexact || moment.is_exact())) {
                last_whole = Found{moment, segment.name, segment.lineage};
                next_ms.reset();
            }
        }
        return {};
    }

    void note_loss(std::string what) {
        if (loss.empty()) loss = std::move(what);
    }

    Result<std::map<GroupId, txn::Ledger>> read_ledgers() {
        const auto view = engine_.snapshot();
        std::map<GroupId, txn::Ledger> ledgers;
        for (const GroupId group : std::views::keys(ends_)) {
            txn::Ledger& ledger = ledgers.try_emplace(group, group).first->second;
            const auto note = [&ledger](const Bytes& key, const Bytes& value) {
                return ledger.note({key, value});
            };
            TRY(for_each_record(*view, kv::group_prefix(kv::Space::Prepared, group), note));
        }
        return ledgers;
    }

    Reader& reader_;
    port::Engine& engine_;
    const ReplayOptions& options_;
    const backup::Backup& backup_;
    const Found& target_;
    const Bytes catalogue_key_ = catalogue::record_key();
    std::vector<backup::SegmentName> segments_;
    std::map<GroupId, LogIndex> ends_;
    EngineWriter writer_;
    Coverage coverage_;
    Mixture mixture_;
    catalogue::Catalogue catalogue_;  // as far as `system` is replayed
    uint64_t chunks_ = 0, files_done_ = 0;
};

// Why a replay has not reached its moment.
struct Shortfall {
    std::optional<Found> last_whole{};
    std::optional<int64_t> next_ms{};  // the label of the first moment after that one
    std::string loss{};                // a file that is missing or damaged
    int64_t next_backup_ms = 0;        // when the first backup after the moment was finished, or 0
    bool has_backup = false;

    // Returns the error again, unless it is the loss of a file.
    Result<> note(const Error& error) {
        if (!backup::is_loss(error)) return std::unexpected(error);
        if (loss.empty()) loss = error.context;
        return {};
    }
};

// The backup that follows a new CA repeats the bases of its predecessor, so it also serves moments
// from before that CA. The caller awaits the task.
port::Task<Result<>> find_authority(Reader& reader, const History& history, Replayed& result) {
    const std::string wanted = trust::trust_of(result.catalogue).authority;
    const auto has_it = [&wanted](const Bytes& encoded) {
        const auto identity = trust::decode_identity(encoded);
        return identity && identity->authority_certificates == wanted;
    };
    for (auto id = history.backups.rbegin();
         id != history.backups.rend() && !has_it(result.identity); ++id) {
        const auto backup = co_await reader.backup_of({history.timeline.id, *id});
        if (!backup && !backup::is_loss(backup.error())) co_return std::unexpected(backup.error());
        if (backup && has_it(backup->identity)) result.identity = backup->identity;
    }
    if (!has_it(result.identity))
        result.notes.emplace_back(
            "the certificate authority (CA) was replaced around this moment, and no backup has "
            "the CA of the moment. The CA of the nearest backup is used");
    co_return Result<>();
}

// The store cannot tell disks that went back from a clone, so the operator has to know of the other
// branch. The caller awaits the task.
port::Task<> note_fork(Reader& reader, const History& other, const Found& target,
                       Replayed& result) {
    if (other.timeline.id != result.timeline.parent) co_return;
    const std::vector<backup::SegmentName> last = segments_to_search(other, std::nullopt);
    for (const backup::SegmentName& name : last) {
        const auto segment = co_await reader.segment_of(name);
        if (!segment) continue;
        if (!backup::is_one_history(segment->lineage, target.lineage))
            result.notes.push_back(
                "warning: this moment is of a cluster that was started from a copy of its disks"
                " or was recovered, so it may lack the last writes of " +
                describe(other) + ". If that copy was only a clone, restore with --timeline " +
                backup::text_of_timeline(other.timeline.id));
        break;
    }
}

// Returns nothing if `result` is complete. The caller awaits the task.
port::Task<Result<std::optional<Shortfall>>> replay_to(Reader& reader, port::Engine& engine,
                                                       const ReplayOptions& options,
                                                       const History& history, const Found& target,
                                                       Replayed& result) {
    Shortfall shortfall;
    for (auto id = history.backups.rbegin(); id != history.backups.rend(); ++id) {
        const auto backup = co_await reader.backup_of({history.timeline.id, *id});
        if (!backup) {
            CO_TRY(shortfall.note(backup.error()));
            continue;
        }
        if (!backup::is_one_history(backup->lineage, target.lineage)) continue;
        if (backup->first_segment > target.segment.number ||
            !Coverage(*backup).precedes(target.moment)) {
            shortfall.next_backup_ms = backup->finished_ms;
            continue;
        }
        if (!std::exchange(shortfall.has_backup, true)) result.identity = backup->identity;
        Replay replay(reader, engine, options, history, *backup, target);
        if (const Result<> loaded = co_await replay.load_bases(); !loaded) {
            CO_TRY(shortfall.note(loaded.error()));
            continue;
        }
        CO_TRY(co_await replay.apply_segments());
        if (replay.is_whole(target.moment)) {
            CO_TRY(co_await replay.finish(result));
            CO_TRY(co_await find_authority(reader, history, result));
            if (!shortfall.loss.empty())
                result.notes.push_back("an older backup was used: " + shortfall.loss);
            if (result.loss.empty()) result.loss = shortfall.loss;
            co_return std::nullopt;
        }
        if (!shortfall.last_whole) {
            shortfall.last_whole = std::move(replay.last_whole);
            shortfall.next_ms = replay.next_ms;
        }
        if (shortfall.loss.empty()) shortfall.loss = std::move(replay.loss);
        // A later backup may lack a group that has ended since the moment.
        if (backup->finished_ms <= target.moment.label_ms) break;
    }
    co_return shortfall;
}

std::unexpected<Error> not_restorable(const Found& target, const Shortfall& shortfall) {
    std::string text =
        "the moment " + text_of_label(target.moment.label_ms) + " cannot be restored: ";
    if (!shortfall.loss.empty())
        text += shortfall.loss;
    else if (shortfall.has_backup)
        text += "changes before it never reached the store";
    else
        text += "the store has no backup from before it";
    if (shortfall.last_whole)
        text += ". The last moment before it that can is " +
                text_of_label(shortfall.last_whole->moment.label_ms);
    if (shortfall.next_backup_ms)
        text +=
            ". The next backup serves the moments after " + text_of_label(shortfall.next_backup_ms);
    return fail(shortfall.loss.empty() ? Errc::NotFound : Errc::Corrupt, std::move(text));
}

constexpr Duration kStallRest = milliseconds(20);
// A compaction that ends may free space.
constexpr Duration kFullMost = seconds(5);
// Compactions that lack space give up, and that shows only as a stall.
constexpr Duration kStallMost = seconds(120);

}  // namespace

bool Selection::has_bulk_between(std::string_view first, std::string_view last) const {
    if (!bulk_prefixes) return true;
    const auto next = bulk_prefixes->upper_bound(first);
    if (next != bulk_prefixes->end() && *next <= last) return true;
    return next != bulk_prefixes->begin() && first.starts_with(*std::prev(next));
}

port::Task<Result<Replayed>> replay(Reader& reader, port::Engine& engine, ReplayOptions options) {
    std::vector<History> all = CO_TRY(co_await reader.histories());
    const size_t chosen = CO_TRY(choose_timeline(all, options.wish));
    History& history = all[chosen];
    Replayed result{.timeline = history.timeline};
    Found target = CO_TRY(co_await find_moment(reader, history, options.wish, result.notes));
    for (const History& other : all)
        if (!options.wish.timeline) co_await note_fork(reader, other, target, result);
    const int64_t wanted_ms = options.wish.to_ms.value_or(target.moment.label_ms);
    for (int replays = 1;; ++replays) {
        const auto shortfall =
            CO_TRY(co_await replay_to(reader, engine, options, history, target, result));
        if (!shortfall) co_return result;
        if (replays == kReplaysMost) co_return not_restorable(target, *shortfall);
        const bool has_new = CO_TRY(co_await reader.list_again(history, target.segment.number));
        if (has_new) continue;
        if (!shortfall->last_whole) co_return not_restorable(target, *shortfall);
        // Its label may be later than that of the latest moment, if the clocks have gone back.
        int64_t from_ms = shortfall->last_whole->moment.label_ms;
        // After a gap, moments are stored just before the backup that they need. If the cluster
        // ends between the two, its latest moment is still the one before the gap.
        if (!options.wish.to_ms && shortfall->loss.empty())
            from_ms = std::max(from_ms, shortfall->next_ms.value_or(from_ms));
        if (from_ms < wanted_ms - kDistanceMsMax) co_return not_restorable(target, *shortfall);
        result.notes.push_back(not_restorable(target, *shortfall).error().context);
        if (result.loss.empty()) result.loss = shortfall->loss;
        target = *shortfall->last_whole;
    }
}

void EngineWriter::add(kv::Write write) {
    if (!write.until.empty())
        batch_.del_range(std::move(write.key), std::move(write.until));
    else if (write.record.empty())
        batch_.del(std::move(write.key));
    else
        batch_.put(std::move(write.key), std::move(write.record));
}

// The letter of its space begins each key.
void EngineWriter::clear() {
    batch_.clear();
    add({Bytes::literal("a"), {}, Bytes::literal("{")});
}

port::Task<Result<>> EngineWriter::flush() {
    if (batch_.empty()) co_return Result<>();
    batch_.keep_last_writes();
    for (Duration waited{}, full_for{};; waited += kStallRest) {
        const auto written = engine_.write(batch_);
        if (written) break;
        if (written.error().code != Errc::NoSpace) co_return std::unexpected(written.error());
        full_for = engine_.lacks_space() ? full_for + kStallRest : Duration();
        if (full_for >= kFullMost || waited >= kStallMost)
            co_return fail(Errc::NoSpace,
                           "the temporary directory is full. Name one with room for the data, "
                           "with --temp-dir");
        co_await rest_(kStallRest);
    }
    batch_.clear();
    co_return Result<>();
}

}  // namespace asterias::restore
