#include "service/backup/checks.h"

#include <algorithm>
#include <set>

#include "base/backoff.h"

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
        const auto listed = co_await shift.store->list(folder);
        if (!listed) co_return std::unexpected(listed.error());
        if (!shift.goes_on()) co_return fail(Errc::Closed, "this node ships no more backups");
        for (const auto& [file, bytes] : *listed)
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

}  // namespace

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
    const auto listed = co_await shift.store->list(chunks_folder(timeline));
    if (!listed) co_return std::unexpected(listed.error());
    const uint64_t budget = std::max(kVerifiedBytesMax, all_bytes / kVerifiedShare);
    const uint64_t first = shift.progress.verified;
    uint64_t read_bytes = 0;
    bool has_loss = false;
    for (size_t i = 0; i < chunks.size(); ++i) {
        const StoredChunk& one = chunks[(first + i) % chunks.size()];
        const std::string file = file_of(timeline, one.chunk);
        const bool has_turn = read_bytes < budget, is_listed = listed->contains(file);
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
    auto lost = co_await find_unlisted(shift, std::string(kBackupsFolder), wanted, id_of);
    if (!lost) co_return std::unexpected(lost.error());
    if (!lost->empty()) shift.note_loss(file_of(BackupName{timeline, progress.backup}));
    for (uint64_t number = std::max(progress.first_segment, progress.lost_segment + 1);
         number <= last;) {
        const std::string folder = folder_of_segment(timeline, number);
        wanted.clear();
        do {
            wanted.insert(wanted.end(), number);
        } while (++number <= last && number % kSegmentsOfFolder != 0);
        lost = co_await find_unlisted(shift, folder, wanted, number_of);
        if (!lost) co_return std::unexpected(lost.error());
        if (lost->empty()) continue;
        progress.lost_segment = *lost->rbegin();
        shift.note_loss("segment " + std::to_string(progress.lost_segment) + " in " + folder);
    }
    co_return Result<>{};
}

port::Task<> watch_history(Shift& shift) {
    Backoff backoff(2 * shift.pace.segment, std::max(2 * shift.pace.segment, shift.pace.patrol));
    for (Instant due = shift.access.now() + backoff.next(); shift.goes_on();) {
        co_await shift.access.pause(shift.pace.retry);
        if (shift.access.now() < due || !shift.goes_on()) continue;
        std::ignore = co_await shift.check_history();  // the other tasks report a failing store
        due = shift.access.now() + backoff.next();
    }
}

}  // namespace asterias::backup
