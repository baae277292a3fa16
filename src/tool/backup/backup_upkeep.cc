// asterias backup list, verify and prune. They need no cluster.
#include <algorithm>
#include <cstdio>
#include <ctime>
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "core/catalogue/units.h"
#include "core/store/items.h"
#include "facet/chunk/calls.h"
#include "facet/file/envelope.h"
#include "facet/file/records.h"
#include "tool/archive/manifest.h"
#include "tool/backup/backup_directory.h"
#include "tool/backup/backup_stream.h"
#include "tool/store/rclone.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {

// Checks that each file of a backup has all its chunks there.
// Threading: one thread.
class FileInventory {
public:
    // Remembers what the items of a chunk of the backup say about files and their blobs.
    void note(std::string_view keyspace, const archive::Chunk& chunk,
              const std::vector<kv::Item>& items);
    // Requires: note() has seen all chunks of the backup.
    uint64_t count_broken(const archive::Manifest& manifest) const;

private:
    using Sizes = std::vector<std::pair<uint64_t, uint64_t>>;  // blobs with numbers of bytes
    struct Noted {
        std::vector<Sizes> files;
        Sizes present;
    };
    std::map<std::string, Noted> noted_;  // by the file of the backup's chunk
};

namespace {

std::optional<file::Manifest> manifest_in(const kv::Item& item) {
    if (item.space != kv::Space::Elements ||
        !item.key.view().starts_with(std::to_underlying(file::Table::Manifest)))
        return std::nullopt;
    return members::decode<file::Manifest>(item.value);
}

using Use = BackupDirectory::Use;

json::Object json_of(const archive::Manifest& m) {
    const auto keyspace = [](const archive::Keyspace& k) {
        return json::Object()
            .add("name", k.name)
            .add("keys", k.keys)
            .add("bytes", k.bytes)
            .add("index", k.index);
    };
    return json::Object()
        .add("id", m.id)
        .add("began_ms", m.began_ms)
        .add("cluster", m.cluster)
        .add("version", m.version)
        .add("keys", m.keys())
        .add("bytes", m.bytes())
        .add("keyspaces", json::Array::of(m.keyspaces, keyspace))
        .add("left_out", json::Array::of(m.left_out))
        .add("incomplete_sql", json::Array::of(m.incomplete_sql))
        .add("lost_values", m.lost_values)
        .add("without_secrets", json::Array::of(m.without_secrets));
}

std::string line_of(const archive::Manifest& m) {
    std::vector<std::string> names;
    names.reserve(m.keyspaces.size());
    for (const archive::Keyspace& k : m.keyspaces)
        names.push_back(shown(k.name));
    for (const std::string& name : m.left_out)
        names.push_back("WITHOUT " + shown(name));
    for (const std::string& name : m.incomplete_sql)
        names.push_back("WITHOUT some commits of PostgreSQL " + shown(name));
    if (m.lost_values) names.push_back("WITHOUT " + m.lost_text());
    if (!m.without_secrets.empty()) names.emplace_back("WITHOUT secrets");
    return fmt::format("{}  cluster {}  {}, {}  {}", m.id, shown(m.cluster), keys_text(m.keys()),
                       size_text(m.bytes()), fmt::join(names, ", "));
}

json::Object json_of(const restore::History& history) {
    const auto window = [](const restore::Window& one) {
        return json::Object().add("from_ms", one.from_ms).add("to_ms", one.to_ms);
    };
    return json::Object()
        .add("id", backup::text_of_timeline(history.timeline.id))
        .add("cluster", to_string(history.timeline.cluster))
        .add("backups", history.backups.size())
        .add("windows", json::Array::of(windows_of(history), window));
}

std::string lines_of(const restore::History& history) {
    std::string lines =
        fmt::format("timeline {}  cluster {}  {}\n", backup::text_of_timeline(history.timeline.id),
                    to_string(history.timeline.cluster),
                    count_text(history.backups.size(), "scheduled backup"));
    for (const restore::Window& window : windows_of(history))
        lines += fmt::format("  moments from {} to {}\n", restore::text_of_label(window.from_ms),
                             restore::text_of_label(window.to_ms));
    return lines;
}

// Reads each chunk once, however many backups share it.
class Verifier {
public:
    explicit Verifier(BackupDirectory& directory) : directory_(directory) {}

    Result<bool> is_whole(const std::string& id) {
        const auto manifest = directory_.manifest(id);
        has_damage_ |= !manifest;
        if (!manifest) return note(manifest.error());
        std::vector<archive::Chunk> unread;
        std::map<std::string, std::string_view> keyspace_of;
        for (const archive::Keyspace& keyspace : manifest->keyspaces)
            for (const archive::Chunk& chunk : keyspace.chunks)
                keyspace_of[chunk.file()] = keyspace.name;
        bool whole = true;
        for (const archive::Chunk& chunk : manifest->chunks()) {
            const auto [known, is_new] = sound_.try_emplace(chunk.file(), true);
            if (is_new) unread.push_back(chunk);
            whole &= known->second;
        }
        Progress progress("verifying", unread.size());
        for (size_t i = 0, keys = 0; i < unread.size(); ++i) {
            if (const auto items = directory_.read(std::span(unread).subspan(i))) {
                keys += std::ranges::count(*items, kv::Space::Data, &kv::Item::space);
                files_.note(keyspace_of[unread[i].file()], unread[i], *items);
            } else {
                whole = sound_[unread[i].file()] = TRY(note(items.error()));
            }
            progress.show(i + 1, keys);
        }
        has_damage_ |= !whole;
        const uint64_t broken = whole ? files_.count_broken(*manifest) : 0;
        if (broken > 0)
            problems_.push_back(fmt::format(
                "backup {} has {} without all chunks. Run asterias verify @files on the cluster, "
                "and make a new backup",
                id, count_text(broken, "file")));
        for (const std::string& name : manifest->left_out) {
            const std::string_view content = catalogue::content_of_unit(name);
            if (content.empty()) continue;
            problems_.push_back(fmt::format("backup {} lacks keyspace {}, so its {} are not whole",
                                            id, name, content));
            whole = false;
        }
        if (manifest->lost_values)
            problems_.push_back("backup " + id + " lacks " + manifest->lost_text());
        return whole && broken == 0 && manifest->lost_values == 0;
    }
    const std::vector<std::string>& problems() const { return problems_; }
    // Whether a file of the backup directory is missing or damaged.
    bool has_damage() const { return has_damage_; }

private:
    Result<bool> note(const Error& error) {
        if (error.code != Errc::Corrupt) return std::unexpected(error);
        problems_.push_back(error.context);
        return false;
    }

    BackupDirectory& directory_;
    std::map<std::string, bool> sound_;
    std::vector<std::string> problems_;
    FileInventory files_;
    bool has_damage_ = false;
};

// Backups are counted per cluster, so that backups of a new, empty cluster do not push out old
// data. For the same reason, a backup that lacks a keyspace is not counted. A backup without
// secrets counts, or the backups of a reader would never be deleted, but the newest one with
// secrets stays.
Result<std::vector<std::string>> too_old(BackupDirectory& directory, const BackupOptions& options) {
    const int64_t since_ms = (std::time(nullptr) - int64_t{options.keep_days} * 24 * 3600) * 1000;
    std::map<std::string, uint32_t> newer;
    std::set<std::string> with_secrets;  // the clusters of which such a backup stays
    std::vector<std::string> old;
    for (auto id = directory.ids().rbegin(); id != directory.ids().rend(); ++id) {
        const auto manifest = directory.manifest(*id);
        if (!manifest && manifest.error().code == Errc::Corrupt) continue;  // the plan reports it
        if (!manifest)
            return fail(manifest.error().code,
                        manifest.error().context +
                            ". Nothing was deleted. To delete this backup, use --id " + *id);
        const bool recent = options.keep_days ? static_cast<int64_t>(manifest->began_ms) >= since_ms
                                              : !options.keep;
        const bool keeps_secrets = manifest->is_complete() && manifest->without_secrets.empty() &&
                                   with_secrets.insert(manifest->cluster).second;
        if (newer[manifest->cluster] >= std::max(options.keep, 1u) && !recent && !keeps_secrets)
            old.push_back(*id);
        newer[manifest->cluster] += manifest->is_complete();
    }
    std::ranges::reverse(old);
    return old;
}

}  // namespace

void FileInventory::note(std::string_view keyspace, const archive::Chunk& chunk,
                         const std::vector<kv::Item>& items) {
    const kv::Facet facet = kv::facet_of(keyspace);
    if (facet != kv::Facet::Files && !kv::is_chunks(facet)) return;
    Noted& noted = noted_[chunk.file()] = {};
    for (const kv::Item& item : items) {
        if (kv::is_chunks(facet)) {
            if (const auto present = chunk::present_in(item))
                noted.present.emplace_back(present->place.blob, present->bytes);
        } else if (const auto manifest = manifest_in(item);
                   manifest && !manifest->extents.empty()) {
            Sizes& needed = noted.files.emplace_back();
            for (const file::Extent& extent : manifest->extents)
                needed.emplace_back(extent.blob, file::stored_bytes(*manifest, extent));
        }
    }
}

uint64_t FileInventory::count_broken(const archive::Manifest& manifest) const {
    std::vector<const Noted*> all;
    for (const archive::Chunk& chunk : manifest.chunks())
        if (const auto found = noted_.find(chunk.file()); found != noted_.end())
            all.push_back(&found->second);
    std::map<uint64_t, uint64_t> bytes_of;
    for (const Noted* noted : all)
        for (const auto& [blob, bytes] : noted->present)
            bytes_of[blob] += bytes;
    const auto is_short = [&bytes_of](const auto& one) { return bytes_of[one.first] < one.second; };
    uint64_t broken = 0;
    for (const Noted* noted : all)
        for (const Sizes& needed : noted->files)
            broken += std::ranges::any_of(needed, is_short);
    return broken;
}

Result<int> list_backups(const BackupOptions& options, const Caller& caller) {
    const auto directory = TRY(BackupDirectory::open(options, caller, Use::Read));
    TRY(directory->fetch_manifests());
    json::Array backups, problems;
    std::string lines;
    for (const std::string& id : directory->ids()) {
        if (const auto manifest = directory->manifest(id)) {
            backups.add(json_of(*manifest));
            lines += line_of(*manifest) + "\n";
        } else {
            problems.add(manifest.error().context);
            caller.tell(manifest.error().context);
        }
    }
    json::Array timelines;
    const auto histories = scheduled_backups_in(*directory);
    if (!histories && histories.error().code != Errc::Corrupt)
        return std::unexpected(histories.error());
    if (!histories) {
        problems.add(histories.error().context);
        caller.tell(histories.error().context);
    }
    for (const restore::History& history : histories.value_or(std::vector<restore::History>())) {
        timelines.add(json_of(history));
        lines += lines_of(history);
    }
    if (caller.json)
        print_json(json::Object()
                       .add("encrypted", directory->is_encrypted())
                       .add("backups", backups)
                       .add("timelines", timelines)
                       .add("problems", problems));
    else
        std::fputs(lines.empty() ? "There is no complete backup.\n" : lines.c_str(), stdout);
    return problems.empty() ? kDone : kCheckFailed;
}

Result<int> verify_backups(const BackupOptions& options, const Caller& caller) {
    const auto directory = TRY(BackupDirectory::open(options, caller, Use::Read));
    StreamVerdict scheduled;
    if (options.id.empty()) scheduled = TRY(verify_scheduled_backups(*directory));
    auto& [whole, damaged, problems] = scheduled;
    const size_t timelines = whole.size() + damaged.size();
    const std::string named = timelines > 0 ? "" : TRY(directory->find(options.id));
    Verifier verifier(*directory);
    for (const std::string& id : directory->ids())
        if (options.id.empty() || id == named)
            (TRY(verifier.is_whole(id)) ? whole : damaged).push_back(id);
    problems.insert(problems.end(), verifier.problems().begin(), verifier.problems().end());
    std::string text = "Verified " + count_text(whole.size(), "backup") + ".";
    if (timelines > 0)
        text = fmt::format("Verified {} of scheduled backups, and {}.",
                           count_text(timelines, "timeline"),
                           count_text(directory->ids().size(), "other backup"));
    if (caller.json)
        text = json::Object()
                   .add("whole", json::Array::of(whole))
                   .add("damaged", json::Array::of(damaged))
                   .add("problems", json::Array::of(problems))
                   .text();
    else if (!damaged.empty())
        text = fmt::format(
            "{}\nDamaged backups: {}. Whole backups: {}.{}", fmt::join(problems, "\n"),
            fmt::join(damaged, ", "), whole.size(),
            verifier.has_damage()
                ? "\n"
                  "Delete the damaged files, because new backups would use them, too. Then "
                  "make a new backup."
                : "");
    std::puts(text.c_str());
    return damaged.empty() ? kDone : kCheckFailed;
}

Result<int> prune_backups(const BackupOptions& options, const Caller& caller) {
    const auto directory =
        TRY(BackupDirectory::open(options, caller, options.dry_run ? Use::Read : Use::Prune));
    TRY(directory->fetch_manifests());
    std::vector<std::string> doomed;
    if (options.id.empty())
        doomed = TRY(too_old(*directory, options));
    else
        doomed.push_back(TRY(directory->find(options.id)));
    const auto plan = TRY(directory->plan_pruning(doomed));
    // An old backup may be the last whole one.
    if (options.id.empty() && !plan.faults.empty())
        return fail(Errc::Corrupt,
                    fmt::format("{}\nNothing was deleted. Make a new backup, and delete "
                                "each backup that is still damaged with --id ID",
                                fmt::join(plan.faults, "\n")));
    for (const std::string& fault : plan.faults)
        caller.tell(fault);
    if (const auto warning = warning_of_versions(options.target, seconds(options.store_timeout_s));
        !warning.empty())
        caller.tell("warning: " + warning);
    if (!options.dry_run) TRY(directory->prune(plan));
    if (directory->ids().empty())
        caller.tell(
            "no backup was found, so no chunk is deleted. The next backup uses these chunks, and a "
            "prune after it deletes the rest");
    const size_t kept = plan.kept.size();
    if (caller.json) {
        print_json(json::Object()
                       .add("deleted", json::Array::of(doomed))
                       .add("kept", kept)
                       .add("freed_bytes", plan.bytes)
                       .add("dry_run", options.dry_run));
        return kDone;
    }
    for (const std::string& id : doomed)
        std::puts(id.c_str());
    std::puts(fmt::format("{} {} and {}, which leaves {}.",
                          options.dry_run ? "Would delete" : "Deleted",
                          count_text(doomed.size(), "backup"), size_text(plan.bytes),
                          count_text(kept, "backup"))
                  .c_str());
    return kDone;
}

}  // namespace asterias::app
