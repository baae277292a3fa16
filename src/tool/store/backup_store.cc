#include "tool/store/backup_store.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <random>
#include <sys/stat.h>
#include <unistd.h>

#include "tool/transfer/transfer_file.h"

namespace asterias::app {
namespace {

namespace fs = std::filesystem;

std::unexpected<Error> trouble(const fs::path& path, const char* what, std::error_code error) {
    return fail(Errc::Io, path.string() + " cannot be " + what + ": " + error.message());
}

class DirectoryStore final : public Store {
public:
    DirectoryStore(fs::path root, bool durable) : root_(std::move(root)), durable_(durable) {}

    Result<Sizes> list(const std::string& folder) override {
        Sizes sizes;
        std::error_code error;
        fs::recursive_directory_iterator at(root_ / folder, error);
        if (error == std::errc::no_such_file_or_directory) return sizes;
        for (; !error && at != fs::end(at); at.increment(error)) {
            std::error_code unsized, ignored;
            const uint64_t size = at->file_size(unsized);
            if (!unsized)
                sizes[at->path().lexically_relative(root_)] = size;
            else if (unsized != std::errc::is_a_directory &&
                     (unsized != std::errc::no_such_file_or_directory || at->is_symlink(ignored)))
                return trouble(at->path(), "read", unsized);
        }
        if (error) return trouble(root_ / folder, "listed", error);
        return sizes;
    }

    Result<Bytes> get(const std::string& name) override {
        const auto file = TRY(open(name));
        if (file.size() > kStoredFileBytesMost) return fail(Errc::Corrupt, "it is too large");
        BytesBuilder content(file.size());
        for (auto next = file.source(0, file.size());;) {
            const std::string_view piece = TRY(next());
            if (piece.empty()) return content.take();
            content.append(piece);
        }
    }

    Result<bool> has_content(const std::string& name, const Bytes& content) override {
        const auto file = TRY(open(name));
        if (file.size() != content.size()) return false;
        std::string_view left = content.view();
        for (auto next = file.source(0, file.size()); !left.empty();) {
            const std::string_view piece = TRY(next());
            if (piece.empty() || !left.starts_with(piece)) return false;
            left.remove_prefix(piece.size());
        }
        return true;
    }

    Result<> put(const std::string& name, const Bytes& content) override {
        return write(name, content, Existing::Replace);
    }

    Result<> publish(const std::string& name, const Bytes& content) override {
        return write(name, content, Existing::Keep);
    }

    Result<> remove(const Names& names) override {
        for (const std::string& name : names)
            if (std::error_code error; !fs::remove(root_ / name, error) && error)
                return trouble(root_ / name, "deleted", error);
        if (names.empty() || !durable_) return {};
        const fs::path last = root_ / names.back();
        if (std::error_code ignored; fs::exists(last.parent_path(), ignored))
            TRY(TransferFile::sync_name(last));
        remove_empty_folders(names);
        return {};
    }

private:
    enum class Existing : bool { Keep, Replace };

    Result<TransferFile> open(const std::string& name) const {
        if (std::error_code error; !fs::exists(root_ / name, error) && !error)
            return fail(Errc::NotFound, "it is missing");
        return TransferFile::to_read(root_ / name);
    }

    // The scheduled backups have a folder for each hour, at least three levels deep.
    void remove_empty_folders(const Names& names) const {
        for (const std::string& name : names)
            for (fs::path folder = fs::path(name).parent_path();
                 std::distance(folder.begin(), folder.end()) > 2 &&
                 ::rmdir((root_ / folder).c_str()) == 0;)
                folder = folder.parent_path();
    }

    Result<> write(const std::string& name, const Bytes& content, Existing existing) {
        const std::string path = root_ / name;
        TRY(make_parents(path));
        auto file = TRY(TransferFile::to_write(durable_ ? path + own_suffix_ : path));
        if (!durable_) return file.append(content.view());
        auto written = [&]() -> Result<> {
            TRY(file.append(content.view()));
            if (existing == Existing::Keep) {
                TRY(file.sync());  // syncing is slow, so do it before the existence check
                std::error_code error;
                if (fs::exists(path, error)) return {};
                if (error) return trouble(path, "read", error);
            }
            return file.rename(path);
        }();
        if (std::error_code ignored; fs::exists(path + own_suffix_, ignored)) file.remove();
        return written;
    }

    Result<> make_parents(const fs::path& path) {
        const fs::path parent = path.parent_path();
        if (std::error_code ignored; parent.empty() || fs::is_directory(parent, ignored)) return {};
        TRY(make_parents(parent));
        if (::mkdir(parent.c_str(), 0700) != 0 && errno != EEXIST)
            return trouble(parent, "created", {errno, std::generic_category()});
        return durable_ ? TransferFile::sync_name(parent) : Result<>();
    }

    const fs::path root_;
    const bool durable_;
    const std::string own_suffix_ = partial_suffix();
};

}  // namespace

std::string partial_suffix() {
    return "." + std::to_string(std::random_device()()) + std::string(kPartial);
}

Result<bool> has_scheduled_backups(Store& store) {
    const Store::Sizes files = TRY(store.list("stream"));
    return std::ranges::any_of(
        files, [](const auto& file) { return !file.first.starts_with("stream/checks/"); });
}

bool is_remote(const std::string& target) {
    return target.starts_with(kRclonePrefix) &&
           target.find(':', kRclonePrefix.size()) != std::string::npos;
}

std::string remote_name(const std::string& target) {
    const std::string rest = target.substr(kRclonePrefix.size());
    return rest.substr(0, rest.find(':'));
}

std::unique_ptr<Store> directory_store(const std::string& path, bool durable) {
    return std::make_unique<DirectoryStore>(path, durable);
}

Result<std::unique_ptr<Store>> open_store(const std::string& target, Duration timeout) {
    if (target.empty() || target == "-")
        return fail(Errc::InvalidArgument,
                    "name the directory of the backups, such as /mnt/backups");
    if (is_remote(target)) return rclone_store(target.substr(kRclonePrefix.size()), timeout);
    if (target.find(':') < target.find('/'))
        return fail(Errc::InvalidArgument,
                    "for S3 and other services, set up a remote with rclone config, and write "
                    "rclone:REMOTE:PATH. For a directory with a colon in its name, write ./" +
                        target);
    if (std::error_code error; fs::is_regular_file(target, error))
        return fail(Errc::InvalidArgument,
                    target +
                        " is a file, but backups are stored in a directory. For an RDB file, use "
                        "asterias import or export");
    return directory_store(target, true);
}

}  // namespace asterias::app
