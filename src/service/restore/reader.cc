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

using backup::SegmentName;

class Search {
public:
    Search(Reader& reader, const History& history, Wish wish)
        : reader_(reader), history_(history), wish_(wish) {}

    port::Task<Result<>> run() {
        const std::vector<SegmentName> names = segments_to_search(history_, wish_.to_ms);
        for (const SegmentName& name : names) {
            if (usable && (!wish_.to_ms || name.time_ms <= usable->moment.label_ms)) break;
            if (nearest && name.time_ms < nearest->moment.label_ms - kDistanceMsMax) break;
            const auto segment = CO_TRY(co_await read(name));
            if (!segment) continue;
            const bool follows = CO_TRY(co_await has_predecessors(name, segment->stored_through));
            if (!follows) continue;
            for (const stream::Moment& moment : segment->moments)
                consider({moment, name, segment->lineage});
        }
        co_return Result<>();
    }

    std::optional<Found> nearest, usable;  // only the first one may be inexact against the wish
    std::string damage;                    // the first file that could not be used

private:
    port::Task<Result<std::optional<backup::Segment>>> read(SegmentName name) {
        const auto known = is_sound_.find(name);
        if (known != is_sound_.end() && !known->second) co_return std::nullopt;
        auto segment = co_await reader_.segment_of(name);
        if (!segment && !backup::is_loss(segment.error()))
            co_return std::unexpected(segment.error());
        is_sound_[name] = segment.has_value();
        if (segment) co_return std::move(*segment);
        if (damage.empty()) damage = segment.error().context;
        co_return std::nullopt;
    }

    // Checks the segments that were being uploaded beside this one, which a crash may have lost.
    port::Task<Result<bool>> has_predecessors(SegmentName name, uint64_t stored_through) {
        for (uint64_t number = name.number; number > 0 && --number > stored_through;) {
            const auto other =
                history_.segments.lower_bound({name.timeline, number, name.shift, INT64_MIN});
            if (other == history_.segments.end() || other->number != number ||
                other->shift != name.shift) {
                if (damage.empty()) damage = "segment " + std::to_string(number) + " is missing";
                co_return false;
            }
            if (!is_sound_.contains(*other)) CO_TRY(co_await read(*other));
            if (!is_sound_[*other]) co_return false;
        }
        co_return true;
    }

    void consider(const Found& found) {
        const stream::Moment& moment = found.moment;
        if (wish_.to_ms && !is_near(moment, *wish_.to_ms)) return;
        const auto rank = [this](const stream::Moment& m) {
            return std::pair(wish_.to_ms ? m.label_ms : 0, m.number);
        };
        if (!nearest || rank(moment) > rank(nearest->moment)) nearest = found;
        if (!wish_.allows_inexact && !moment.is_exact()) return;
        if (!usable || rank(moment) > rank(usable->moment)) usable = found;
    }

    Reader& reader_;
    const History& history_;
    const Wish wish_;
    std::map<SegmentName, bool> is_sound_;
};

std::string why_inexact(const stream::Moment& moment) {
    const auto server = std::ranges::find(moment.wal, false, &stream::WalPosition::is_exact);
    return "the moment " + text_of_label(moment.label_ms) +
           " lacks the exact position of PostgreSQL (" + server->server + ")";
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
        if (!backup::is_loss(oldest.error())) break;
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
            if (!backup::is_loss(known.error())) co_return std::unexpected(known.error());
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

port::Task<Result<Found>> find_moment(Reader& reader, const History& history, Wish wish,
                                      std::vector<std::string>& notes) {
    Search search(reader, history, wish);
    CO_TRY(co_await search.run());
    if (!search.nearest && !search.damage.empty())
        co_return fail(Errc::Corrupt, search.damage + ". Choose an earlier time with --to");
    if (!search.nearest && wish.to_ms) co_return no_moment_at(history, *wish.to_ms);
    if (!search.nearest) co_return fail(Errc::NotFound, "the store has no moment yet");
    const stream::Moment& nearest = search.nearest->moment;
    if (!search.usable || search.usable->moment.label_ms < nearest.label_ms - kDistanceMsMax)
        co_return fail(Errc::Conflict,
                       why_inexact(nearest) +
                           ", and so do those just before it. Choose another time, or add "
                           "--inexact to restore that server only as far as its WAL was archived");
    if (!search.damage.empty())
        notes.push_back(
            "a later moment may have been passed over, because an upload was not "
            "finished or a file is lost: " +
            search.damage);
    if (search.usable->moment.number != nearest.number)
        notes.push_back(why_inexact(nearest) + ", so an earlier one is used. See --inexact");
    co_return std::move(*search.usable);
}

}  // namespace asterias::restore
