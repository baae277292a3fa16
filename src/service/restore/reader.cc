#include "service/restore/reader.h"

#include <algorithm>
#include <map>

#include "port/co_try.h"

namespace asterias::restore {
namespace {

constexpr int kReadAttempts = 5;
// The last folder of a cluster that still ships has new names each time.
constexpr int kListingsMost = 4;

Duration rest_after(int attempt) { return milliseconds(50 << attempt); }

bool may_pass(const Error& error) {
    return error.code == Errc::Io || error.code == Errc::Timeout || error.code == Errc::NotFound;
}

// Returns the folders in which a listing may have omitted the last segments, or others.
std::set<std::string> doubtful_folders(const History& history) {
    const uint64_t timeline = history.timeline.id, last = history.segments.rbegin()->number;
    std::set<std::string> folders{
        backup::folder_of_segment(timeline, last),
        backup::folder_of_segment(timeline, last + backup::kSegmentsOfFolder)};
    for (const auto& [first, end] : holes_of(history))
        folders.insert(
            {backup::folder_of_segment(timeline, first), backup::folder_of_segment(timeline, end)});
    return folders;
}

}  // namespace

template <typename T>
port::Task<Result<T>> Reader::read(std::string file, Result<T> (*decode)(const Bytes&),
                                   uint64_t bytes) {
    for (int attempt = 1;; ++attempt) {
        const Result<Bytes> content = co_await store_.get(file);
        Result<T> decoded = content ? decode(*content) : std::unexpected(content.error());
        if (decoded && bytes != 0 && content->size() != bytes)
            decoded = fail(Errc::Corrupt, "a copy of the cluster has replaced it with other data");
        if (decoded) co_return decoded;
        Error& error = decoded.error();
        if (attempt == kReadAttempts || !may_pass(error)) {
            if (error.code == Errc::NotFound) error.context = "it is missing";
            if (!error.context.contains(file)) error.context = file + ": " + error.context;
            co_return decoded;
        }
        co_await rest_(rest_after(attempt));
    }
}

port::Task<Result<backup::Backup>> Reader::backup_of(backup::BackupName name) {
    return read(backup::file_of(name), backup::decode_backup);
}

port::Task<Result<backup::Segment>> Reader::segment_of(backup::SegmentName name) {
    return read(backup::file_of(name), backup::decode_segment);
}

port::Task<Result<std::vector<stream::Row>>> Reader::rows_of(std::string chunk_file,
                                                             uint64_t bytes) {
    return read(std::move(chunk_file), backup::decode_rows, bytes);
}

port::Task<Result<port::ObjectStore::Sizes>> Reader::list(std::string folder, bool may_be_empty) {
    for (int attempt = 1;; ++attempt) {
        auto listed = co_await store_.list(folder);
        const bool is_final = listed ? may_be_empty || !listed->empty() : !may_pass(listed.error());
        if (is_final || attempt == kReadAttempts) co_return listed;
        co_await rest_(rest_after(attempt));
    }
}

port::Task<Result<bool>> Reader::add_segments(History& history, std::string folder,
                                              uint64_t through) {
    const auto listed = CO_TRY(co_await list(std::move(folder), !history.segments.empty()));
    bool has_new = false;
    for (const auto& [file, size] : listed)
        if (const auto name = backup::segment_named(file))
            has_new |= history.segments.insert(*name).second && name->number <= through;
    co_return has_new;
}

port::Task<Result<bool>> Reader::list_again(History& history, uint64_t through) {
    bool has_new = false;
    for (int attempt = 1; attempt < kListingsMost && !has_new; ++attempt) {
        co_await rest_(rest_after(attempt));
        has_new = CO_TRY(
            co_await add_segments(history, backup::segments_folder(history.timeline.id), through));
    }
    co_return has_new;
}

port::Task<Result<>> Reader::list_segments(History& history) {
    CO_TRY(co_await add_segments(history, backup::segments_folder(history.timeline.id), 0));
    if (history.segments.empty()) co_return Result<>();
    for (int listings = 0, quiet = 0; listings < kListingsMost && quiet < 2; ++listings) {
        ++quiet;
        const std::set<std::string> folders = doubtful_folders(history);
        for (const std::string& folder : folders) {
            const bool has_new = CO_TRY(co_await add_segments(history, folder, UINT64_MAX));
            if (has_new) quiet = 0;
        }
    }
    co_return Result<>();
}

// Pruning may delete the oldest backup at any time, and a sudden end may leave a torn one.
port::Task<Result<>> Reader::read_oldest_backup(History& history) {
    Result<> failure;
    for (const uint64_t id : history.backups) {
        const auto oldest = co_await backup_of({history.timeline.id, id});
        if (oldest) {
            history.timeline = oldest->timeline;
            history.first_ms = oldest->finished_ms;
            co_return Result<>();
        }
        failure = std::unexpected(oldest.error());
        if (!is_loss(oldest.error())) break;
    }
    co_return failure;
}

port::Task<Result<std::vector<History>>> Reader::histories() {
    std::map<uint64_t, History> by_id;
    for (int listings = 0; listings < kListingsMost - 1; ++listings) {
        const auto listed = CO_TRY(co_await list(std::string(backup::kBackupsFolder), true));
        for (const auto& [file, size] : listed)
            if (const auto name = backup::backup_named(file))
                by_id[name->timeline].backups.insert(name->id);
    }
    std::vector<History> all;
    std::optional<Error> loss;
    for (auto& [id, history] : by_id) {
        history.timeline.id = id;
        if (const auto known = co_await read_oldest_backup(history); !known) {
            if (!is_loss(known.error())) co_return std::unexpected(known.error());
            // The timeline stays, without a cluster, so that no restore passes it over in silence.
            loss = Error{Errc::Corrupt, known.error().context};
        }
        CO_TRY(co_await list_segments(history));
        all.push_back(std::move(history));
    }
    if (loss && all.size() == 1) co_return std::unexpected(*loss);
    std::ranges::sort(
        all, {}, [](const History& h) { return std::pair(h.timeline.began_ms, h.timeline.id); });
    co_return all;
}

}  // namespace asterias::restore
