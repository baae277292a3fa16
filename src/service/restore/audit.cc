#include "service/restore/audit.h"

#include <map>

#include "core/restore/choice.h"
#include "port/co_try.h"

namespace asterias::restore {
namespace {

constexpr const char* kAboutLastSegments =
    ". This is one of the last segments, so an interrupted upload may be the cause. Earlier "
    "moments do not need the file. If no cluster writes this timeline any more, you can delete "
    "the file";

// Notes a lost file, and returns any other error.
Result<> note_problem(const Error& error, std::vector<std::string>& problems) {
    if (!backup::is_loss(error)) return std::unexpected(error);
    problems.push_back(error.context);
    return {};
}

}  // namespace

port::Task<Result<std::vector<std::string>>> audit(Reader& reader, const History& history,
                                                   ReplayProgress progress) {
    std::vector<std::string> problems;
    std::set<std::pair<std::string, uint64_t>> chunks;  // with their bytes
    uint64_t first_segment = UINT64_MAX;
    for (const uint64_t id : history.backups) {
        const auto backup = co_await reader.backup_of({history.timeline.id, id});
        if (!backup) {
            CO_TRY(note_problem(backup.error(), problems));
            continue;
        }
        first_segment = std::min(first_segment, std::max<uint64_t>(backup->first_segment, 1));
        for (const backup::Base& base : backup->bases)
            for (const backup::Chunk& chunk : base.chunks)
                if (chunk.bytes > 0)
                    chunks.emplace(backup::file_of(history.timeline.id, chunk), chunk.bytes);
    }
    const auto first = history.segments.lower_bound({history.timeline.id, first_segment});
    std::vector<std::string> files;
    files.reserve(chunks.size() + history.segments.size());
    for (const auto& [chunk, bytes] : chunks)
        files.push_back(chunk);
    for (auto name = first; name != history.segments.end(); ++name)
        files.push_back(backup::file_of(*name));
    uint64_t done = 0;
    const uint64_t all = files.size();
    reader.expect(std::move(files));
    for (const auto& [chunk, bytes] : chunks) {
        const auto rows = co_await reader.rows_of(chunk, bytes);
        if (!rows) CO_TRY(note_problem(rows.error(), problems));
        progress(++done, all);
    }
    // By the last number of each loss. A later shipper writes an unfinished number again.
    std::map<uint64_t, std::string> losses;
    std::set<uint64_t> damaged;  // the numbers of the files that exist, but cannot be decoded
    Mixture mixture(history);
    Result<> unmixed;
    uint64_t stored_through = 0, sound = first_segment - 1, listed = sound;
    for (auto name = first; name != history.segments.end(); ++name) {
        if (name->number > listed + 1)
            losses[name->number - 1] = "timeline " + backup::text_of_timeline(name->timeline) +
                                       " lacks the segments " + std::to_string(listed + 1) +
                                       " to " + std::to_string(name->number - 1);
        listed = name->number;
        const auto segment = co_await reader.segment_of(*name);
        if (segment) {
            if (unmixed) unmixed = mixture.add(*segment);
            losses.erase(sound = name->number);
            stored_through = std::max(stored_through, segment->stored_through);
        } else if (!backup::is_loss(segment.error())) {
            co_return std::unexpected(segment.error());
        } else if (segment.error().code == Errc::Corrupt) {
            losses[name->number] = segment.error().context;
            damaged.insert(name->number);
        } else if (sound != name->number) {
            losses[name->number] = segment.error().context;
        }
        progress(++done, all);
    }
    for (auto& [number, text] : losses) {
        if (number <= stored_through)
            problems.push_back(std::move(text));
        else if (damaged.contains(number))
            problems.push_back(text + kAboutLastSegments);
    }
    if (!unmixed) problems.push_back(unmixed.error().context);
    co_return problems;
}

}  // namespace asterias::restore
