// A store behind rclone. To start that program and to connect takes long, so files travel in
// batches, through a temporary directory.
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <set>
#include <sstream>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/backup_store.h"

namespace asterias::app {
namespace {

namespace fs = std::filesystem;
constexpr uint64_t kBatchBytes = 128 * 1024 * 1024;
constexpr std::string_view kScratchName = "asterias-rclone-";
constexpr int kNoDirectory = 3, kNoProgram = 127;  // exit codes

void erase(const fs::path& path) {
    std::error_code ignored;
    fs::remove_all(path, ignored);
}

// Returns a descriptor that holds the lock, or -1.
int lock_directory(const fs::path& path) {
    const int fd = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || ::flock(fd, LOCK_EX | LOCK_NB) == 0) return fd;
    ::close(fd);
    return -1;
}

// The temporary directories of commands that were killed. An empty one may be about to be locked.
void erase_abandoned(const fs::path& parent) {
    std::error_code error, ignored;
    for (fs::directory_iterator at(parent, error); !error && at != fs::end(at);
         at.increment(error)) {
        if (!at->path().filename().string().starts_with(kScratchName) ||
            !fs::exists(at->path() / "errors", ignored))
            continue;
        if (const int fd = lock_directory(at->path()); fd >= 0) {
            erase(at->path());
            ::close(fd);
        }
    }
}

class RcloneStore final : public Store {
public:
    RcloneStore(std::string remote, const std::string& scratch)
        : remote_(std::move(remote)),
          scratch_(scratch + "/"),
          lock_(lock_directory(scratch)),
          local_(directory_store(scratch, false)) {}
    ~RcloneStore() override {
        erase(scratch_);
        ::close(lock_);
    }

    Result<Sizes> list(const std::string& folder) override {
        TRY(run({"lsf", "-R", "--files-only", "--fast-list", "--format=sp"}, {remote_ + folder},
                true));
        std::istringstream lines(TRY(local_->get("output")).str());
        Sizes sizes;
        for (std::string line; std::getline(lines, line);)
            sizes[folder + "/" + line.substr(line.find(';') + 1)] =
                std::strtoull(line.c_str(), nullptr, 10);
        return sizes;
    }

    Result<> fetch(const Names& names) override {
        erase(scratch_ + "in");
        fetched_ = {names.begin(), names.end()};
        if (names.empty()) return {};
        const std::string only = TRY(only_these(names));
        return run({"copy", "--no-traverse", only}, {remote_, scratch_ + "in"}, true);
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
        erase(scratch_ + "out");
        return {};
    }

    Result<> publish(const std::string& name, const Bytes& content) override {
        const std::string partial = name + std::string(kPartial);
        erase(scratch_ + "one");
        TRY(local_->put("one", content));
        TRY(run({"copyto", "--ignore-times"}, {scratch_ + "one", remote_ + partial}));
        return run({"moveto"}, {remote_ + partial, remote_ + name});
    }

    Result<> remove(const Names& names) override {
        if (names.empty()) return {};
        const std::string only = TRY(only_these(names));
        return run({"delete", "--no-traverse", only}, {remote_});
    }

private:
    Result<std::string> only_these(const Names& names) {
        std::string lines;
        for (const std::string& name : names)
            lines += name + "\n";
        erase(scratch_ + "names");
        TRY(local_->put("names", Bytes::copy(lines)));
        return "--files-from-raw=" + scratch_ + "names";
    }

    // Leaves what rclone prints in the files `output` and `errors`.
    Result<> run(Names words, const Names& paths, bool may_be_absent = false) {
        words.insert(words.begin(), "rclone");
        words.insert(words.end(), {"--ask-password=false", "--progress=false", "--"});
        words.insert(words.end(), paths.begin(), paths.end());
        std::vector<char*> argv;
        for (std::string& word : words)
            argv.push_back(word.data());
        argv.push_back(nullptr);
        const std::string output = scratch_ + "output", errors = scratch_ + "errors";
        const pid_t child = ::fork();
        if (child == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);
            if (::dup2(::creat(output.c_str(), 0600), STDOUT_FILENO) < 0 ||
                ::dup2(::creat(errors.c_str(), 0600), STDERR_FILENO) < 0)
                ::_exit(1);
            ::execvp(argv[0], argv.data());
            ::_exit(kNoProgram);
        }
        int status = 0;
        if (child < 0 || ::waitpid(child, &status, 0) < 0)
            return fail(Errc::Io, std::string("rclone cannot be started: ") + std::strerror(errno));
        const int code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
        if (code == 0 || (code == kNoDirectory && may_be_absent)) return {};
        if (code == kNoProgram)
            return fail(Errc::Io, "rclone was not found. Install it: apt-get install rclone");
        std::string said = local_->get("errors").value_or(Bytes()).str();
        said.erase(said.find_last_not_of('\n') + 1);
        return fail(Errc::Io,
                    "rclone " + words[1] + " failed: " + said.substr(said.rfind('\n') + 1));
    }

    const std::string remote_, scratch_;  // a name can be appended to both
    const int lock_;
    const std::unique_ptr<Store> local_;
    std::set<std::string> fetched_;
    uint64_t unsent_ = 0;
};

}  // namespace

Result<std::unique_ptr<Store>> rclone_store(std::string remote) {
    if (!remote.ends_with(':') && !remote.ends_with('/')) remote += '/';
    std::error_code error;
    const fs::path parent = fs::temp_directory_path(error);
    std::string scratch = (parent / kScratchName).string() + "XXXXXX";
    if (error || !::mkdtemp(scratch.data()))
        return fail(Errc::Io, "no temporary directory can be created; name a place with TMPDIR");
    erase_abandoned(parent);
    return std::make_unique<RcloneStore>(std::move(remote), scratch);
}

}  // namespace asterias::app
