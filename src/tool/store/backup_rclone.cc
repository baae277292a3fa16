// A backup store that uses rclone. Starting rclone and connecting is slow, so files are transferred
// in batches through a temporary directory.
//
// A restarting server or its proxy may answer 404 to any request. So "not found" is never trusted.
// A file or folder counts as absent only if a successful listing lacks it.
#include <cstdio>
#include <filesystem>
#include <optional>
#include <set>
#include <sstream>

#include "tool/store/backup_store.h"
#include "tool/store/rclone.h"
#include "tool/store/remote.h"
#include "tool/store/scratch.h"

namespace asterias::app {
namespace {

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

}  // namespace

Result<std::unique_ptr<Store>> rclone_store(std::string remote, Duration timeout) {
    if (!remote.ends_with(':') && !remote.ends_with('/')) remote += '/';
    auto scratch = TRY(Scratch::make());
    return std::make_unique<RcloneStore>(std::move(remote), std::move(scratch), timeout);
}

}  // namespace asterias::app
