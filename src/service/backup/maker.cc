#include "service/backup/maker.h"

#include <algorithm>
#include <set>

#include "base/backoff.h"
#include "base/hash.h"
#include "core/backup/layout.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::backup {
namespace {

constexpr uint64_t kVerifiedShare = 30;
constexpr int kListingsOfMissingFile = 4;

// Returns those of the numbers that no listing of the folder has. `shift` outlives the task.
port::Task<Result<std::set<uint64_t>>> find_unlisted(
    Shift& shift, std::string folder, std::set<uint64_t> numbers,
    std::function<uint64_t(const std::string& file)> number_of) {
    for (int i = 0; i < kListingsOfMissingFile && !numbers.empty(); ++i) {
        if (i > 0) co_await shift.access.pause(shift.pace.retry / 4);
        const auto listed = CO_TRY(co_await shift.store->list(folder));
        if (!shift.goes_on()) co_return fail(Errc::Closed, "this node ships no more backups");
        for (const auto& [file, bytes] : listed)
            numbers.erase(number_of(file));
    }
    co_return numbers;
}

struct StoredChunk {
    GroupId group;
    Chunk chunk;
};

void give_up(Shift& shift, const StoredChunk& lost) {
    Track* track = shift.tracks.find(lost.group);
    if (track && track->base) track->base->note({lost.chunk.from, {}});
}

constexpr Duration kMakerPoll = milliseconds(200), kMomentPoll = milliseconds(20);
constexpr size_t kChunkUploads = 3;
constexpr uint64_t kSmallChunkShare = 8;

uint64_t hash_of(trust::Identity identity) {
    identity.authority_key.clear();
    return stable_hash(trust::encode(identity).view());
}

struct ReadChunk {
    std::vector<stream::Row> rows;
    Bytes until;  // the rows are those of the range before this key; empty for no bound
    LogIndex applied;
};

// Reads about one chunk from the start of the range. `shift` outlives the task.
port::Task<Result<ReadChunk>> read_chunk(Shift& shift, GroupId group, stream::KeyRange range,
                                         LogIndex at_least) {
    ReadChunk chunk;
    for (uint64_t bytes = 0;;) {
        auto slice = CO_TRY(co_await shift.source.slice(group, range, at_least));
        if (!shift.goes_on()) co_return fail(Errc::Closed, "this node ships no more backups");
        chunk.applied = std::max(chunk.applied, slice.applied);
        for (stream::Row& row : slice.rows) {
            chunk.until = row.key;
            if (bytes >= 2 * shift.pace.chunk_bytes) co_return chunk;
            bytes += row.key.size() + row.record.size();
            chunk.rows.push_back(std::move(row));
        }
        chunk.until = slice.next.empty() ? range.until : slice.next;
        if (slice.next.empty() || bytes >= shift.pace.chunk_bytes) co_return chunk;
        range.from = slice.next;
    }
}

// Checks that the store still has its files. A file that seems to be missing leads to a new backup,
// and never to a deletion.
// `shift` outlives the tasks, and their errors are those of the store. Threading: shard 0.

// Checks that all chunks of the bases are listed, and reads some of them in turn. The next backup
// then reuses no chunk that is lost.
port::Task<Result<>> check_chunks(Shift& shift) {
    std::vector<StoredChunk> chunks;
    uint64_t all_bytes = 0;
    for (const auto& [group, track] : shift.tracks.all())
        for (size_t i = 0; track.base && i < track.base->base().chunks.size(); ++i)
            if (const Chunk& chunk = track.base->base().chunks[i]; chunk.bytes > 0) {
                chunks.push_back({group, chunk});
                all_bytes += chunk.bytes;
            }
    if (chunks.empty()) co_return Result<>{};
    const uint64_t timeline = shift.progress.timeline.id;
    const auto listed = CO_TRY(co_await shift.store->list(chunks_folder(timeline)));
    const uint64_t budget = std::max(kVerifiedBytesMax, all_bytes / kVerifiedShare);
    const uint64_t first = shift.progress.verified;
    uint64_t read_bytes = 0;
    bool has_loss = false;
    for (size_t i = 0; i < chunks.size(); ++i) {
        const StoredChunk& one = chunks[(first + i) % chunks.size()];
        const std::string file = file_of(timeline, one.chunk);
        const bool has_turn = read_bytes < budget, is_listed = listed.contains(file);
        if (is_listed && !has_turn) continue;
        if (is_listed || !has_loss) {
            const auto content = co_await shift.get_surely(file);
            if (!content && !is_loss(content.error())) co_return std::unexpected(content.error());
            if (has_turn) ++shift.progress.verified;
            read_bytes += one.chunk.bytes;
            if (content && content->size() == one.chunk.bytes) continue;
        }
        if (std::exchange(has_loss, true))
            shift.metrics.lost_files.add();
        else
            shift.note_loss(file);
        give_up(shift, one);
    }
    co_return Result<>{};
}

// Looks for the newest backup and its segments, which a restore to the latest moment needs.
// Requires: there is such a backup, and no other one is being made.
port::Task<Result<>> check_segments(Shift& shift) {
    Progress& progress = shift.progress;
    const uint64_t timeline = progress.timeline.id, last = progress.stored_through;
    const auto id_of = [timeline](const std::string& file) -> uint64_t {
        const auto name = backup_named(file);
        return name && name->timeline == timeline ? name->id : 0;
    };
    const auto number_of = [](const std::string& file) {
        return segment_named(file).value_or(SegmentName()).number;
    };
    std::set<uint64_t> wanted = {progress.backup};
    auto lost = CO_TRY(co_await find_unlisted(shift, std::string(kBackupsFolder), wanted, id_of));
    if (!lost.empty()) shift.note_loss(file_of(BackupName{timeline, progress.backup}));
    for (uint64_t number = std::max(progress.first_segment, progress.lost_segment + 1);
         number <= last;) {
        const std::string folder = folder_of_segment(timeline, number);
        wanted.clear();
        do {
            wanted.insert(wanted.end(), number);
        } while (++number <= last && number % kSegmentsOfFolder != 0);
        lost = CO_TRY(co_await find_unlisted(shift, folder, wanted, number_of));
        if (lost.empty()) continue;
        progress.lost_segment = *lost.rbegin();
        shift.note_loss("segment " + std::to_string(progress.lost_segment) + " in " + folder);
    }
    co_return Result<>{};
}

}  // namespace

port::Task<> watch_history(Shift& shift) {
    Backoff backoff(2 * shift.pace.segment, std::max(2 * shift.pace.segment, shift.pace.patrol));
    for (Instant due = shift.access.now() + backoff.next(); shift.goes_on();) {
        co_await shift.access.pause(shift.pace.retry);
        if (shift.access.now() < due || !shift.goes_on()) continue;
        std::ignore = co_await shift.check_history();  // the other tasks report a failing store
        due = shift.access.now() + backoff.next();
    }
}

// The label of the newest moment serves as the time, because one wrong clock cannot change it.
port::Task<> Maker::run() {
    node::ClusterAccess& access = shift_.access;
    while (shift_.goes_on()) {
        if (const auto& moment = shipper_.newest_moment()) {
            const int64_t now_ms = moment->label_ms;
            const bool is_due = shift_.progress.next_backup_ms(shift_.schedule, now_ms) == now_ms;
            const bool has_gap = std::ranges::any_of(
                moment->groups, [this](const auto& one) { return lacks_base(one.group); });
            if (is_due || has_gap || has_new_identity()) co_await make(is_due);
            co_await patrol();
        }
        co_await access.pause(kMakerPoll);
    }
    co_await uploads_.wait_below(1);
}

port::Task<> Maker::patrol() {
    if (!shift_.goes_on() || shift_.progress.backup == 0 || shift_.access.now() < patrol_due_)
        co_return;
    const Result<> checked = co_await check_segments(shift_);
    shift_.note(shift_.reading_trouble, checked);
    patrol_due_ = shift_.access.now() + (checked ? shift_.pace.patrol : shift_.pace.progress);
}

bool Maker::lacks_base(GroupId group) {
    const Track* track = shift_.tracks.find(group);
    if (!track) return false;
    if (track->draft) return !track->draft->is_complete();
    const uint64_t first = track->base ? track->base->base().first_segment : 0;
    return first <= shift_.progress.lost_segment || (job_ && first < job_->renewed_below);
}

bool Maker::has_new_identity() {
    if (shift_.access.now() < identity_due_) return false;
    identity_due_ = shift_.access.now() + shift_.pace.segment;
    const auto identity = shift_.keeper.identity(shift_.schedule.is_encrypted);
    return identity && hash_of(*identity) != shift_.progress.identity;
}

port::Task<> Maker::make(bool is_full) {
    job_ = Job{.id = ++shift_.progress.last_id,
               .is_full = is_full,
               .request = shift_.schedule.request,
               .began_ms = shipper_.newest_moment()->label_ms,
               .renewed_below = is_full ? shipper_.open_segment() : 0};
    job_->chunks = chunk_numbers_of(shift_.progress.shift);
    bool is_verified = !is_full;
    for (co_await shift_.save(); shift_.goes_on();) {
        Result<> done;
        if (!is_verified) {
            done = co_await check_chunks(shift_);
            shift_.note(shift_.reading_trouble, done);
        }
        is_verified = done.has_value();
        if (done) done = co_await read_groups();
        if (done) done = co_await shift_.check_history();
        if (done) done = co_await wait_for_moment();
        auto identity = done ? shift_.keeper.identity(shift_.schedule.is_encrypted)
                             : std::unexpected(done.error());
        delay_ = identity ? "" : identity.error().context;
        if (identity) {
            co_await publish(std::move(*identity));
            break;
        }
        co_await shift_.access.pause(shift_.pace.retry / 4);
    }
    job_.reset();
}

// A group that cannot be read now does not hold up the others.
port::Task<Result<>> Maker::read_groups() {
    const std::vector<stream::Position> groups = shipper_.newest_moment()->groups;
    Result<> all;
    for (const auto& [group, index] : groups) {
        if (!shift_.goes_on() || !lacks_base(group)) continue;
        const Result<> read = co_await read_group(group);
        if (!read)
            all = fail(read.error().code,
                       "keyspace " + node::keyspace_name(*shift_.access.catalogue(), group) +
                           " cannot be read: " + read.error().context);
    }
    co_await uploads_.wait_below(1);
    co_return all;
}

port::Task<Result<>> Maker::read_group(GroupId group) {
    Track* track = shift_.tracks.find(group);
    if (!track->draft)
        track->draft = std::make_shared<Draft>(group, track->shipped, shipper_.open_segment());
    const std::shared_ptr<Draft> draft = track->draft;
    // A gap or the end of the group takes the draft away.
    for (; track && track->draft == draft; track = shift_.tracks.find(group)) {
        const auto range = draft->next(track->base ? &*track->base : nullptr,
                                       shift_.pace.chunk_bytes / kSmallChunkShare);
        if (!range) break;
        const LogIndex at_least = std::max(track->shipped, LogIndex(1));
        const auto read = CO_TRY(co_await read_chunk(shift_, group, *range, at_least));
        Chunk chunk;
        if (!read.rows.empty()) {
            Bytes content = encode_rows(read.rows);
            chunk = {.backup = job_->id, .number = ++job_->chunks, .bytes = content.size()};
            job_->read_bytes += chunk.bytes;
            shift_.metrics.read_bytes.add(chunk.bytes);
            uploads_.put(file_of(shift_.progress.timeline.id, chunk), std::move(content));
        }
        draft->add(std::move(chunk), read.until, read.applied);
        co_await uploads_.wait_below(kChunkUploads);
    }
    co_return Result<>{};
}

// Succeeds if the newest stored moment began after the reading, and can be restored.
port::Task<Result<>> Maker::wait_for_moment() {
    const auto fresh = CO_TRY(co_await shift_.source.fresh_moment());
    shipper_.hurry(fresh.number);
    const auto& stored = shipper_.stored_moment();
    while (shift_.goes_on() && (!stored || stored->number < fresh.number))
        co_await shift_.access.pause(kMomentPoll);
    if (!shift_.goes_on()) co_return fail(Errc::Closed, "this node ships no more backups");
    for (const auto& [group, index] : stored->groups) {
        const Track* track = shift_.tracks.find(group);
        const Base* base = track ? track->best_base() : nullptr;
        if (!base || base->through > index || lacks_base(group))
            co_return fail(Errc::Unavailable,
                           "keyspace " + node::keyspace_name(*shift_.access.catalogue(), group) +
                               " is still to be read");
    }
    co_return Result<>{};
}

port::Task<> Maker::publish(trust::Identity identity) {
    Progress& progress = shift_.progress;
    Backup backup{.timeline = progress.timeline,
                  .id = job_->id,
                  .is_full = job_->is_full,
                  .began_ms = job_->began_ms,
                  .finished_ms = shipper_.stored_moment()->label_ms,
                  .first_segment = progress.stored_through,
                  .identity = trust::encode(identity),
                  .bases = shift_.tracks.bases(),
                  .lineage = shift_.lineage};
    // A group that is down keeps its old base, unless the store has lost the entries after it.
    std::erase_if(backup.bases,
                  [&](const Base& base) { return base.first_segment <= progress.lost_segment; });
    Summary summary{backup.id, backup.began_ms, backup.finished_ms, 0, job_->read_bytes};
    uint64_t reused_bytes = 0;
    for (const Base& base : backup.bases) {
        backup.first_segment = std::min(backup.first_segment, base.first_segment);
        for (const Chunk& chunk : base.chunks) {
            summary.bytes += chunk.bytes;
            if (chunk.backup != backup.id) reused_bytes += chunk.bytes;
        }
    }
    // The next shipper must not number its segments below those that the bases rely on.
    if (!co_await shift_.save()) co_return;
    uploads_.put(file_of(BackupName{progress.timeline.id, backup.id}), encode(backup));
    co_await uploads_.wait_below(1);
    if (!shift_.goes_on()) co_return;

    shift_.tracks.adopt(backup);
    progress.backup = backup.id;
    progress.first_segment = backup.first_segment;
    progress.identity = hash_of(std::move(identity));
    if (backup.finished_ms > progress.restorable_ms) progress.note_moment(backup.finished_ms, true);
    if (backup.is_full) {
        progress.request = job_->request;
        progress.note_full_backup(summary);
        shift_.metrics.finished.add();
        shift_.metrics.reused_bytes.add(reused_bytes);
    }
    shift_.log.info("backup " + std::to_string(backup.id) + " is stored. It has " +
                    std::to_string(summary.bytes) + " bytes, of which " +
                    std::to_string(reused_bytes) + " were reused");
    co_await shift_.save();
}

}  // namespace asterias::backup
