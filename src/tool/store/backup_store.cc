#include "tool/store/backup_store.h"

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <optional>
#include <random>
#include <set>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

#include "tool/store/rclone.h"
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

namespace fs = std::filesystem;
constexpr uint64_t kBatchBytes = 128 * 1024 * 1024;
// For more files than this, listing their folders takes much longer than requesting each file.
constexpr size_t kFewFiles = 16;

class RcloneStore final : public Store {
public:
    RcloneStore(std::string remote, std::unique_ptr<Scratch> scratch, Duration timeout)
        : remote_(std::move(remote)),
          scratch_(scratch->path()),
          timeout_(timeout),
          own_(std::move(scratch)),
          local_(directory_store(scratch_, false)) {}

    Result<Sizes> list(const std::string& folder) override {
        const auto listed =
            call({"lsf", "-R", "--files-only", "--fast-list", "--format=sp"}, {remote_ + folder});
        if (!listed) {
            if (listed.error().code == Errc::NotFound && !TRY(has_folder(folder))) return Sizes();
            return failure(listed.error());
        }
        std::istringstream lines(TRY(local_->get("output")).str());
        Sizes sizes;
        for (std::string line; std::getline(lines, line);)
            sizes[folder + "/" + line.substr(line.find(';') + 1)] =
                std::strtoull(line.c_str(), nullptr, 10);
        return sizes;
    }

    Result<> fetch(const Names& names) override {
        own_->erase("in");
        fetched_.clear();
        Names left = names;
        if (left.size() > kFewFiles && TRY(fetches_without_listing())) {
            const std::string only = TRY(only_these(left));
            TRY(run({"copy", "--no-traverse", only}, {remote_, scratch_ + "in"}));
            std::erase_if(left, [this](const std::string& name) {
                std::error_code ignored;
                return fs::exists(scratch_ + "in/" + name, ignored);
            });
        }
        if (!left.empty()) {
            const std::string only = TRY(only_these(left));
            TRY(run({"copy", only}, {remote_, scratch_ + "in"}));
        }
        fetched_ = {names.begin(), names.end()};
        return {};
    }

    Result<Bytes> get(const std::string& name) override {
        if (!fetched_.contains(name)) TRY(fetch({name}));
        return local_->get("in/" + name);
    }

    Result<> put(const std::string& name, const Bytes& content) override {
        TRY(local_->put("out/" + name, content));
        unsent_ += content.size();
        return unsent_ < kBatchBytes ? Result<>() : flush();
    }

    Result<> flush() override {
        if (std::exchange(unsent_, 0) == 0) return {};
        TRY(run({"copy", "--no-traverse", "--size-only"}, {scratch_ + "out", remote_}));
        own_->erase("out");
        return {};
    }

    Result<> publish(const std::string& name, const Bytes& content) override {
        const std::string partial = name + partial_suffix();
        own_->erase("one");
        TRY(local_->put("one", content));
        // An upload to B2 is atomic, and a move would leave a hidden file behind.
        if (deletes_hard())
            return run({"copyto", "--ignore-existing"}, {scratch_ + "one", remote_ + name});
        TRY(run({"copyto", "--ignore-times"}, {scratch_ + "one", remote_ + partial}));
        return run({"moveto", "--ignore-existing"}, {remote_ + partial, remote_ + name});
    }

    Result<> remove(const Names& names) override {
        if (names.empty()) return {};
        if (deletes_hard()) TRY(remove_for_good(names));
        // On B2, this hides what is left, such as the earlier version of a repeated upload.
        const std::string only = TRY(only_these(names));
        return run({"delete", only}, {remote_});
    }

private:
    bool deletes_hard() {
        if (!deletes_hard_)
            deletes_hard_ = needs_hard_delete(remote_.substr(0, remote_.find(':')), timeout_);
        return *deletes_hard_;
    }

    // One file goes first, because rclone doubles its pause after each refusal.
    Result<> remove_for_good(const Names& names) {
        std::string only = TRY(only_these({names.front()}));
        auto done =
            run({"delete", "--b2-hard-delete", "--retries=1", "--low-level-retries=3", only},
                {remote_});
        if (done ? names.size() > 1 : !may_only_hide(done.error())) {
            only = TRY(only_these(names));
            done = run({"delete", "--b2-hard-delete", only}, {remote_});
        }
        return done || may_only_hide(done.error()) ? Result<>() : done;
    }

    Result<std::string> only_these(const Names& names) {
        std::string lines;
        for (const std::string& name : names)
            lines += name + "\n";
        own_->erase("names");
        TRY(local_->put("names", Bytes::copy(lines)));
        return "--files-from-raw=" + scratch_ + "names";
    }

    Result<bool> has_folder(const std::string& folder) {
        TRY(run({"lsf", "--dirs-only"}, {remote_}));
        return ("\n" + TRY(local_->get("output")).str()).contains("\n" + folder + "/\n");
    }

    // Before rclone 1.63, --no-traverse with a list of files hangs forever after a few errors.
    Result<bool> fetches_without_listing() {
        if (!version_) {
            TRY(run({"version"}, {}));
            const std::string text = TRY(local_->get("output")).str();
            version_.emplace();
            std::sscanf(text.c_str(), "rclone v%d.%d", &version_->first, &version_->second);
        }
        return *version_ >= std::pair(1, 63);
    }

    // Runs rclone, and saves its stdout and stderr in the files `output` and `errors`.
    Result<> call(Names words, Names paths) {
        return run_rclone({std::move(words), std::move(paths), scratch_ + "output",
                           scratch_ + "errors", timeout_});
    }

    std::unexpected<Error> failure(const Error& error) const {
        if (error.code != Errc::NotFound) return std::unexpected(error);
        if (!reached_)
            return fail(Errc::InvalidArgument, "there are no backups in rclone:" + remote_ +
                                                   ", or its server is failing: " + error.context);
        return fail(Errc::Io,
                    "rclone:" + remote_ + " is failing, so try again later: " + error.context);
    }

    Result<> run(Names words, Names paths) {
        if (const auto done = call(std::move(words), std::move(paths)); !done)
            return failure(done.error());
        reached_ = true;
        return {};
    }

    const std::string remote_, scratch_;  // prefixes to which a file name can be appended
    const Duration timeout_;
    const std::unique_ptr<Scratch> own_;
    const std::unique_ptr<Store> local_;
    std::set<std::string> fetched_;
    uint64_t unsent_ = 0;
    bool reached_ = false;  // a call has succeeded, so the name of the remote is right
    std::optional<std::pair<int, int>> version_;
    std::optional<bool> deletes_hard_;
};

Result<std::unique_ptr<Store>> rclone_store(std::string remote, Duration timeout) {
    if (!remote.ends_with(':') && !remote.ends_with('/')) remote += '/';
    auto scratch = TRY(Scratch::make());
    return std::make_unique<RcloneStore>(std::move(remote), std::move(scratch), timeout);
}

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

// A backup store that uses rclone. Starting rclone and connecting is slow, so files are transferred
// in batches through a temporary directory.
//
// A restarting server or its proxy may answer 404 to any request. So "not found" is never trusted.
// A file or folder counts as absent only if a successful listing lacks it.

}  // namespace asterias::app
