#include "tool/backup/backup_wal.h"

#include <sys/mman.h>

namespace asterias::app {
namespace {

constexpr int kMarkMissesMost = 3;
constexpr Duration kConfirmTime = seconds(30);

std::string wal_folder_of(const sql::Server& server) {
    return sql::files_of(server.name) + std::to_string(server.setting("generation")) + "/wal/";
}

Result<Bytes> content_of(FileClient& files, const FileInfo& file) {
    std::string content;
    while (content.size() < file.size) {
        const Bytes piece = TRY(files.read(file, content.size(), 1 << 20));
        if (piece.empty()) return fail(Errc::Corrupt, file.path + " is cut off");
        content += piece.view();
    }
    return Bytes::copy(content);
}

// A segment that cannot be compressed is too large for one command.
Result<> upload(FileClient& files, const std::string& path, const Bytes& content) {
    const std::unique_ptr<FILE, int (*)(FILE*)> source(
        ::fdopen(::memfd_create("wal", MFD_CLOEXEC), "w+"), std::fclose);
    if (!source || std::fwrite(content.data(), 1, content.size(), source.get()) != content.size() ||
        std::fseek(source.get(), 0, SEEK_SET) != 0)
        return fail(Errc::Io, "there is no memory for " + path);
    TRY(files.put(path, ::fileno(source.get())));
    return {};
}

}  // namespace

BackupWal::BackupWal(sql::Site& site) : site_(site) {
    const auto servers = site.known_servers();
    if (!servers) {
        site.caller.tell("the backup may lack the last commits of PostgreSQL, if that runs here: " +
                         servers.error().context);
        return;
    }
    for (const sql::Server& server : servers->all()) {
        if (auto last = site.try_archive(server))
            primaries_.push_back({server, std::move(*last)});
        else
            site.caller.tell("the backup may lack the last commits of the PostgreSQL server " +
                             server.name + ": " + last.error().context);
    }
}

void BackupWal::prepare() {
    for (Primary& primary : primaries_)
        if (primary.misses < kMarkMissesMost)
            primary.order =
                sql::Order::make(site_, primary.server.name, json::Object().add("verb", "mark"));
}

Result<> BackupWal::mark(Duration patience) {
    const auto deadline = std::chrono::steady_clock::now() + patience;
    for (Primary& primary : primaries_)
        if (primary.misses < kMarkMissesMost && primary.order)
            if (auto sent = primary.order->send(); !sent)
                primary.order = std::unexpected(sent.error());
    Result<> all;
    for (Primary& primary : primaries_) {
        if (primary.misses >= kMarkMissesMost) continue;
        primary.mark =
            primary.order ? primary.order->await(deadline) : std::unexpected(primary.order.error());
        primary.misses = primary.mark ? 0 : primary.misses + 1;
        if (!primary.mark) all = fail(Errc::Cancelled, primary.mark.error().context);
    }
    return all;
}

void BackupWal::confirm() {
    const auto deadline = std::chrono::steady_clock::now() + kConfirmTime;
    for (Primary& primary : primaries_)
        if (primary.mark)
            if (const auto kept = primary.order->await(deadline); !kept) primary.mark = kept;
}

// The last one is the segment with the restore point.
Result<std::vector<FileInfo>> BackupWal::late_files_of(const Primary& primary) {
    if (!primary.mark) return std::unexpected(primary.mark.error());
    const std::string folder = wal_folder_of(primary.server),
                      after = folder + primary.archived + ".gz",
                      last = folder + primary.mark->string("segment") + ".gz";
    if (!site_.files.info(last)) TRY(site_.try_archive(primary.server));
    std::vector<FileInfo> late;
    TRY(site_.files.list(folder, false, [&](const FileInfo& file) {
        if (file.path > after && file.path <= last) late.push_back(file);
        return Result<>();
    }));
    if (late.empty() || late.back().path != last)
        return fail(Errc::NotFound, "its primary has changed");
    return late;
}

void BackupWal::warn(const Primary& primary, const Error& why) const {
    site_.caller.tell("the backup has the PostgreSQL server " + primary.server.name +
                      " at an earlier moment than the keys: " + why.context);
}

Result<std::vector<archive::LateFile>> BackupWal::save(BackupDirectory& directory) {
    std::vector<archive::LateFile> saved;
    for (const Primary& primary : primaries_) {
        const auto late = late_files_of(primary);
        if (!late) warn(primary, late.error());
        for (const FileInfo& file : late.value_or(std::vector<FileInfo>())) {
            const auto content = content_of(site_.files, file);
            if (!content) {
                warn(primary, content.error());
                break;
            }
            // The segment goes on behind the point, so it must never be restored without this.
            if (file.path == late->back().path) {
                const std::string point = primary.mark->string("point");
                saved.push_back({file.path.substr(0, file.path.rfind('.') + 1) + point + ".point",
                                 TRY(directory.add(Bytes::copy(point), 0))});
            }
            saved.push_back({file.path, TRY(directory.add(*content, 0))});
        }
    }
    return saved;
}

Result<> restore_late_files(const archive::Manifest& manifest, BackupDirectory& directory,
                            FileClient& files) {
    for (const archive::LateFile& file : manifest.late_files) {
        const Bytes content = TRY(directory.read_bytes({&file.content, 1}));
        TRY(upload(files, file.path, content));
    }
    return {};
}

}  // namespace asterias::app
