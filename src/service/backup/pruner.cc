#include "service/backup/pruner.h"

#include <algorithm>
#include <set>

#include "base/backoff.h"
#include "base/mutant.h"

namespace asterias::backup {
namespace {

constexpr Duration kPrunerPoll = milliseconds(500);

port::Task<Result<>> remove_below(Shift& shift, std::string folder,
                                  std::function<bool(const std::string&)> is_expired) {
    const auto listed = co_await shift.store->list(std::move(folder));
    if (!listed) co_return std::unexpected(listed.error());
    if (!shift.goes_on()) co_return fail(Errc::Closed, "this node ships no more backups");
    std::vector<std::string> files;
    for (const auto& [file, bytes] : *listed)
        if (is_expired(file)) files.push_back(file);
    const size_t count = files.size();
    Result<> removed;
    if (count > 0) removed = co_await shift.store->remove(std::move(files));
    if (removed) shift.metrics.pruned_files.add(count);
    co_return removed;
}

// Returns the earlier timelines without a moment after `ms`. One may have gone on in another
// cluster, if this one was recovered from a copy of that cluster's data.
port::Task<Result<std::set<uint64_t>>> timelines_ended_by(Shift& shift, int64_t ms) {
    // The original may be idle, and then stores its moments late.
    if (shift.progress.timeline.source.parent != 0)
        ms = std::min(ms, shift.progress.moment_ms - 2 * kIdleSegmentMs);
    const auto is_later = [ms](const auto& file) {
        const auto name = segment_named(file.first);
        return name && name->time_ms > ms;
    };
    const std::vector<uint64_t> earlier = shift.progress.earlier;
    std::set<uint64_t> ended;
    for (const uint64_t timeline : earlier) {
        const auto listed = co_await shift.store->list(segments_folder(timeline));
        if (!listed) co_return std::unexpected(listed.error());
        if (std::ranges::none_of(*listed, is_later)) ended.insert(timeline);
    }
    co_return ended;
}

// Descriptions go first, so that a reader never finds a backup whose files are being deleted.
port::Task<Result<>> prune(Shift& shift, uint64_t kept_id) {
    Progress& progress = shift.progress;
    if (!co_await shift.save()) co_return Result<>{};
    CO_TRY(co_await shift.check_history());
    const uint64_t timeline = progress.timeline.id;
    Result<Backup> kept = Backup();
    if (MUTANT(store_404_believed)) {
        const auto content = co_await shift.store->get(file_of(BackupName{timeline, kept_id}));
        if (content) kept = decode_backup(*content);
    } else {
        kept = co_await shift.get_backup(kept_id);
    }
    if (!kept && is_loss(kept.error())) {
        shift.note_loss(file_of(BackupName{timeline, kept_id}));
        co_return Result<>{};
    }
    if (!kept) co_return std::unexpected(kept.error());
    const auto ended = co_await timelines_ended_by(shift, kept->finished_ms);
    if (!ended) co_return std::unexpected(ended.error());
    std::set<std::pair<uint64_t, uint64_t>> used;
    for (const Base& base : kept->bases)
        for (const Chunk& chunk : base.chunks)
            used.emplace(chunk.backup, chunk.number);

    const auto is_old_backup = [&](const std::string& file) {
        const auto name = backup_named(file);
        if (!name) return false;
        return name->timeline == timeline ? name->id < kept_id : ended->contains(name->timeline);
    };
    const auto is_old_chunk = [&](const std::string& file) {
        const auto chunk = chunk_named(file);
        return chunk && chunk->backup < kept_id && !used.contains({chunk->backup, chunk->number});
    };
    const auto is_old_segment = [first = kept->first_segment](const std::string& file) {
        const auto name = segment_named(file);
        return name && name->number < first;
    };
    const auto is_any = [](const std::string&) { return true; };
    Result<> done = co_await remove_below(shift, std::string(kBackupsFolder), is_old_backup);
    if (done) done = co_await remove_below(shift, chunks_folder(timeline), is_old_chunk);
    for (uint64_t number = progress.pruned_segment / kSegmentsOfFolder * kSegmentsOfFolder;
         done && number < kept->first_segment; number += kSegmentsOfFolder)
        done = co_await remove_below(shift, folder_of_segment(timeline, number), is_old_segment);
    for (const uint64_t old : *ended) {
        if (done) done = co_await remove_below(shift, timeline_folder(old), is_any);
        if (done) std::erase(progress.earlier, old);
    }
    if (!done) co_return done;
    progress.pruned = kept_id;
    progress.pruned_segment = kept->first_segment;
    co_return done;
}

}  // namespace

port::Task<> run_pruner(Shift& shift, const Shipper& shipper) {
    Backoff backoff(shift.pace.retry, std::max(shift.pace.retry, shift.pace.patrol));
    for (Instant due{}; shift.goes_on();) {
        co_await shift.access.pause(kPrunerPoll);
        const auto& moment = shipper.newest_moment();
        if (!moment || !shift.progress.last_good() || shift.access.now() < due) continue;
        const uint64_t kept_id = shift.progress.expire(shift.schedule, moment->label_ms);
        Result<> done;
        if (kept_id > shift.progress.pruned) done = co_await prune(shift, kept_id);
        if (done) {
            backoff.reset();
        } else {
            done.error().context = "expired files are not deleted: " + done.error().context;
            due = shift.access.now() + backoff.next();
        }
        shift.note(shift.pruning_trouble, done);
    }
}

}  // namespace asterias::backup
