// The operations of asterias file on versions.
#include <chrono>
#include <cstdio>
#include <optional>

#include "app/file/commands.h"
#include "base/units/units.h"
#include "client/console/text.h"
#include "facet/file_commands/api.h"
#include "proto/s3/dates.h"

namespace asterias::app {
namespace {

// A row of FILE.VERSIONS, or a folder.
struct ListedVersion {
    FileInfo file;
    bool is_latest = false, is_marker = false, has_hold = false;
    std::string retention{};  // its mode, or empty
    int64_t retain_until_ms = 0;
};

ListedVersion listed_version_in(const api::FileVersionRow& row) {
    ListedVersion version{{row.path, row.bytes, row.modified_ms, row.etag, row.version},
                          row.latest,
                          row.delete_marker,
                          row.legal_hold,
                          row.retention.value_or(""),
                          row.retain_until_ms};
    version.file.version_id = row.version_id.value_or("");
    return version;
}

enum class Reach : uint8_t { File, Folder, Tree };
using VersionVisitor = std::function<Result<>(const ListedVersion&)>;

// Visits the versions by path, and for each path from the newest to the oldest. The visitor may
// change the path that it is given.
Result<> visit_versions(FileClient& client, const std::string& prefix, Reach reach,
                        const VersionVisitor& visit) {
    std::string after, after_id;
    do {
        const api::FileVersions command{.prefix = prefix,
                                        .after = after,
                                        .version_id = api::unless_empty(after_id),
                                        .is_recursive = reach != Reach::Folder};
        const resp::Value reply = TRY(client.ask(command));
        const auto page = kv::from_reply<api::FileVersionPage>(reply);
        const auto& folders = page.folders;
        auto folder = folders.begin();
        for (const api::FileVersionRow& row : page.versions) {
            const ListedVersion version = listed_version_in(row);
            if (reach == Reach::File && version.file.path != prefix) return {};
            for (; folder != folders.end() && *folder < version.file.path; ++folder)
                TRY(visit({{.path = *folder, .is_folder = true}}));
            TRY(visit(version));
        }
        for (; folder != folders.end(); ++folder)
            TRY(visit({{.path = *folder, .is_folder = true}}));
        after = page.next.value_or("");
        after_id = page.next_version_id.value_or("");
    } while (!after.empty());
    return {};
}

// Visits the file at `path`, and with --recursive also the folder of that name.
Result<> visit_chosen(FileClient& client, const FileOptions& options, const std::string& path,
                      const VersionVisitor& visit) {
    if (!options.recursive || (path.contains('/') && !path.ends_with('/')))
        TRY(visit_versions(client, path, Reach::File, visit));
    if (!options.recursive) return {};
    return visit_versions(client, as_folder(path), Reach::Tree, visit);
}

json::Object version_object(const ListedVersion& version) {
    const FileInfo& file = version.file;
    json::Object object = bytes_field("path", file.path).add("folder", file.is_folder);
    if (file.is_folder) return object;
    object.add("version_id", file.version_id)
        .add("latest", version.is_latest)
        .add("delete_marker", version.is_marker)
        .add("modified_ms", file.modified_ms);
    if (version.is_marker) return object;
    object.add("bytes", file.size).add("etag", file.etag).add("legal_hold", version.has_hold);
    if (!version.retention.empty())
        object.add("retention", version.retention).add("retain_until_ms", version.retain_until_ms);
    return object;
}

std::string path_with_locks(const ListedVersion& version) {
    std::string name = shown(version.file.path);
    if (!version.retention.empty())
        name += "  (" + version.retention + " until " +
                utc_text(version.retain_until_ms, "%FT%TZ") + ")";
    if (version.has_hold) name += "  (legal hold)";
    return name;
}

void print_version(const ListedVersion& version) {
    const FileInfo& file = version.file;
    const std::string time = file.is_folder ? "" : utc_text(file.modified_ms, "%FT%TZ");
    const std::string size = file.is_folder      ? "folder"
                             : version.is_marker ? "deleted"
                                                 : size_text(file.size);
    std::printf("%20s  %10s  %-16s  %-6s  %s\n", time.c_str(), size.c_str(),
                file.version_id.c_str(), version.is_latest ? "latest" : "",
                path_with_locks(version).c_str());
}

Result<bool> destroy_version(FileClient& client, const FileOptions& options,
                             const std::string& path, const std::string& id) {
    const resp::Value reply =
        TRY(options.bypasses ? client.ask(api::FileBypass{path, id})
                             : client.ask(api::FileDelete{.path = path, .version_id = id}));
    return reply.integer != 0 || client.link().was_repeated();
}

// A date without a fraction includes its whole second, because listings show only seconds.
Result<int64_t> restore_time_in(const std::string& text) {
    if (const auto second = s3::parse_iso_date(text)) {
        const size_t dot = text.find('.');
        if (dot == text.npos) return *second * 1000 + 999;
        std::string digits = text.substr(dot + 1);
        digits.resize(std::min(digits.find_first_not_of("0123456789"), digits.size()));
        digits.resize(3, '0');
        return *second * 1000 + std::stoi(digits);
    }
    const int64_t now_ms = std::chrono::system_clock::now().time_since_epoch() / milliseconds(1);
    if (const auto age_ms = units::millis_of(text); age_ms && std::cmp_less(*age_ms, now_ms))
        return now_ms - static_cast<int64_t>(*age_ms);
    return fail(Errc::InvalidArgument,
                "--at takes a time such as 2024-05-01T12:00:00Z, or an age such as 2h");
}

// Receives the versions of each path from the newest to the oldest, and makes the wanted version
// the latest. That is the version at `at_ms`, or without a time the newest that has content.
class Restorer {
public:
    Restorer(FileClient& client, std::optional<int64_t> at_ms, bool dry_run)
        : client_(client), at_ms_(at_ms), dry_run_(dry_run) {}

    Result<> take(const ListedVersion& version) {
        if (!latest_ || latest_->file.path != version.file.path) {
            TRY(finish_path());
            latest_ = version;
            is_settled_ = false;
        }
        const bool is_wanted = at_ms_ ? version.file.modified_ms <= *at_ms_ : !version.is_marker;
        if (is_settled_ || !is_wanted) return {};
        if (version.is_marker) return finish_path();
        is_settled_ = true;
        // An equal file is not copied, so a second run changes nothing.
        if (version.is_latest ||
            (!latest_->is_marker && TRY(are_equal(latest_->file, version.file))))
            return {};
        return bring_back(version.file);
    }
    // Deletes the file of the last path if it did not exist at that time.
    Result<> finish_path() {
        if (!latest_ || std::exchange(is_settled_, true) || latest_->is_marker) return {};
        deleted += dry_run_ || TRY(client_.remove(latest_->file.path));
        return {};
    }
    Result<> bring_back(const FileInfo& file) {
        TRY(dry_run_ ? client_.ask(api::FileInfo{file.path, file.version_id})
                     : client_.ask(api::FileCopy{file.path, file.path, file.version_id}));
        ++restored;
        return {};
    }
    bool has_seen_versions() const { return latest_.has_value(); }

    uint64_t restored = 0, deleted = 0;

private:
    Result<bool> are_equal(const FileInfo& latest, const FileInfo& wanted) {
        if (latest.etag != wanted.etag) return false;
        const auto one = kv::from_reply<api::FileDetails>(
            TRY(client_.ask(api::FileInfo{latest.path, latest.version_id})));
        const auto other = kv::from_reply<api::FileDetails>(
            TRY(client_.ask(api::FileInfo{wanted.path, wanted.version_id})));
        return std::tie(one.type, one.headers_hash, one.tags_hash) ==
               std::tie(other.type, other.headers_hash, other.tags_hash);
    }

    FileClient& client_;
    const std::optional<int64_t> at_ms_;
    const bool dry_run_;
    std::optional<ListedVersion> latest_;  // of the path whose versions are arriving
    bool is_settled_ = false;
};

}  // namespace

Result<> set_versioning(FileClient& client, const FileOptions& options) {
    const std::string bucket = stored_path(options.paths[0]);
    TRY(client.ask(api::FileVersioning{bucket, options.versioning}));
    report_change(options, bytes_field("name", bucket).add("versioning", options.versioning),
                  "Versioning of the bucket " + bucket + " is " + options.versioning);
    return {};
}

Result<> list_versions(FileClient& client, const FileOptions& options) {
    const std::string prefix = stored_path(options.paths[0]);
    bool is_found = prefix.find('/') >= prefix.size() - 1;  // listing an empty bucket succeeds
    TRY(visit_versions(client, prefix, options.recursive ? Reach::Tree : Reach::Folder,
                       [&](const ListedVersion& version) -> Result<> {
                           is_found = true;
                           options.json ? print_json(version_object(version))
                                        : print_version(version);
                           return {};
                       }));
    if (is_found) return {};
    return fail(Errc::NotFound, "no path begins with " + shown(prefix));
}

Result<> expect_no_locks(FileClient& client, const FileOptions& options) {
    constexpr uint64_t kNamedMost = 20;
    const int64_t now_ms = std::chrono::system_clock::now().time_since_epoch() / milliseconds(1);
    uint64_t count = 0;
    std::string named;
    const auto note = [&](const ListedVersion& version) -> Result<> {
        const bool is_retained = !version.retention.empty() && version.retain_until_ms > now_ms &&
                                 !(options.bypasses && version.retention == "governance");
        const bool is_chosen = options.versions || version.file.version_id == options.version_id;
        if (is_chosen && (version.has_hold || is_retained) && ++count <= kNamedMost)
            named += "\n  " + version.file.version_id + "  " + path_with_locks(version);
        return {};
    };
    for (const std::string& path : options.paths)
        TRY(visit_chosen(client, options, stored_path(path), note));
    if (count == 0) return {};
    return fail(Errc::Conflict, "nothing was deleted, because object lock protects " +
                                    (count == 1 ? "this version" : count_text(count, "version")) +
                                    ":" + named +
                                    "\nDelete other versions by their paths, or with --version-id");
}

// The latest version of a path goes last, so that readers never see an older one in its place.
Result<uint64_t> remove_versions(FileClient& client, const FileOptions& options,
                                 const std::string& path) {
    uint64_t count = 0;
    if (options.dry_run) {
        TRY(visit_chosen(client, options, path, [&](const ListedVersion& version) -> Result<> {
            count += options.versions || version.file.version_id == options.version_id;
            return {};
        }));
        return count;
    }
    const auto destroy = [&](const FileInfo& file) -> Result<> {
        if (!file.path.empty())
            count += TRY(destroy_version(client, options, file.path, file.version_id));
        return {};
    };
    FileInfo last{.path = options.versions ? "" : path, .version_id = options.version_id};
    if (options.versions)
        TRY(visit_chosen(client, options, path, [&](const ListedVersion& version) {
            return destroy(version.is_latest ? std::exchange(last, version.file) : version.file);
        }));
    TRY(destroy(last));
    return count;
}

Result<> restore_files(FileClient& client, const FileOptions& options) {
    const std::string path = stored_path(options.paths[0]);
    if (!options.version_id.empty() && (options.recursive || !options.at.empty()))
        return fail(Errc::InvalidArgument, "--version-id works without --at and --recursive");
    std::optional<int64_t> at_ms;
    if (!options.at.empty()) at_ms = TRY(restore_time_in(options.at));
    const resp::Value first = TRY(client.ask(api::FileVersions{.prefix = path, .count = 1}));
    if (kv::from_reply<api::FileVersionPage>(first).versioning != "enabled")
        return fail(Errc::Conflict,
                    "versioning is not enabled for this bucket, so a restore could destroy the "
                    "current files. Enable it with asterias file bucket set");
    Restorer restorer(client, at_ms, options.dry_run);
    if (options.version_id.empty()) {
        TRY(visit_chosen(client, options, path,
                         [&restorer](const ListedVersion& one) { return restorer.take(one); }));
        TRY(restorer.finish_path());
        if (!restorer.has_seen_versions())
            return fail(Errc::NotFound,
                        "there is no version at " + shown(path) +
                            (options.recursive ? "" : "; a folder needs --recursive"));
    } else {
        TRY(restorer.bring_back({.path = path, .version_id = options.version_id}));
    }
    const std::string rest = restorer.deleted == 0
                                 ? ""
                                 : (options.dry_run ? ", and delete " : ", and deleted ") +
                                       count_text(restorer.deleted, "later file");
    report_change(
        options, json::Object().add("restored", restorer.restored).add("deleted", restorer.deleted),
        (options.dry_run ? "Would restore " : "Restored ") + count_text(restorer.restored, "file") +
            rest);
    return {};
}

}  // namespace asterias::app
