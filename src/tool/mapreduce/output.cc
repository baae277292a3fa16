#include "tool/mapreduce/output.h"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <filesystem>
#include <map>
#include <mutex>
#include <random>
#include <unistd.h>

#include "client/console/text.h"
#include "client/files/files.h"
#include "client/files/local_file.h"
#include "wire/text.h"

namespace asterias::mapreduce {
namespace {

using app::LocalFile;

constexpr const char* kSuccessName = "_SUCCESS";

std::string part_name(size_t number) { return "part-" + wire::zero_padded(number, 5); }

// The name begins with an underscore, so no job reads the folder as a part of its input.
std::string hidden_beside(const std::string& path) {
    std::random_device chance;
    return path.substr(0, path.rfind('/') + 1) + "_temporary-" + std::to_string(chance()) +
           std::to_string(chance());
}

std::unexpected<Error> exists_already(const std::string& name) {
    return fail(Errc::AlreadyExists,
                "the output " + app::shown(name) + " exists already; delete it, or name another");
}

Result<> fill(LocalFile& file, const Output::Produce& produce) {
    return produce([&file](std::string_view lines) { return file.write(lines); });
}

class FolderOutput final : public Output {
public:
    explicit FolderOutput(std::string path) : path_(std::move(path)) {}
    ~FolderOutput() override {
        std::error_code ignored;
        if (!staged_.empty()) std::filesystem::remove_all(staged_, ignored);
    }

    Result<> open() {
        std::error_code error;
        if (std::filesystem::exists(std::filesystem::symlink_status(path_, error)))
            return exists_already(path_);
        staged_ = hidden_beside(path_);
        std::filesystem::create_directories(staged_, error);
        if (!error) return {};
        return fail(Errc::InvalidArgument,
                    "the output " + app::shown(path_) + " cannot be made: " + error.message());
    }
    Result<> write_part(size_t number, const Produce& produce) override {
        LocalFile file = TRY(LocalFile::create(staged_ + "/" + part_name(number)));
        TRY(fill(file, produce));
        return file.sync();
    }
    // rename() replaces at most an empty folder, so the output of another job is safe.
    Result<> commit() override {
        TRY(LocalFile::create(staged_ + "/" + kSuccessName));
        LocalFile folder = TRY(LocalFile::open(staged_));
        TRY(folder.sync());
        if (std::rename(staged_.c_str(), path_.c_str()) != 0)
            return errno == ENOTEMPTY || errno == EEXIST || errno == ENOTDIR
                       ? exists_already(path_)
                       : app::local_error("cannot make", path_);
        staged_.clear();
        return TRY(LocalFile::open(path_ + "/..")).sync();
    }

private:
    const std::string path_;
    std::string staged_;
};

class StoredOutput final : public Output {
public:
    StoredOutput(std::string path, std::string temporary, const app::RedisDoors& doors,
                 JobState& state)
        : path_(std::move(path)), temporary_(std::move(temporary)), doors_(doors), state_(state) {}
    ~StoredOutput() override {
        if (staged_.empty() || app::FileClient(doors_).remove_all(staged_)) return;
        state_.relay("Parts of the output may be left in " + app::shown(staged_) +
                     "; delete them with asterias file rm --recursive.");
    }

    // The marker is written first, which shows a missing right before the work is done.
    Result<> open() {
        app::FileClient client(doors_);
        const auto file = client.info(path_);
        if (file) return exists_already("files:" + path_);
        if (file.error().code != Errc::NotFound) return std::unexpected(file.error());
        TRY(client.list(path_ + "/", false, [this](const app::FileInfo&) -> Result<> {
            return exists_already("files:" + path_);
        }));
        const std::string staged = hidden_beside(path_) + "/";
        TRY(client.put_text(staged + kStartedName, ""));
        staged_ = staged;
        return {};
    }
    Result<> write_part(size_t number, const Produce& produce) override {
        LocalFile file = TRY(LocalFile::temporary(temporary_));
        TRY(fill(file, produce));
        TRY(file.seek(0));
        TRY(app::FileClient(doors_).put(
            staged_ + part_name(number), file.descriptor(),
            {.type = "text/plain", .progress = [this](uint64_t) { return state_.check(); }}));
        return {};
    }
    // The rename of the marker fails if the hidden folder was deleted meanwhile.
    Result<> commit() override {
        app::FileClient client(doors_);
        TRY(client.rename(staged_ + kStartedName, staged_ + kSuccessName));
        const auto renamed = client.rename(staged_, path_ + "/");
        if (!renamed && renamed.error().code == Errc::AlreadyExists)
            return exists_already("files:" + path_);
        if (renamed) staged_.clear();
        return renamed;
    }

private:
    static constexpr const char* kStartedName = "_STARTED";

    const std::string path_, temporary_;
    const app::RedisDoors& doors_;
    JobState& state_;
    std::string staged_;
};

// The parts wait in one temporary file, in pieces, since a job may have thousands of them.
class PrintedOutput final : public Output {
public:
    explicit PrintedOutput(LocalFile file) : file_(std::move(file)) {}

    Result<> write_part(size_t number, const Produce& produce) override {
        std::string gathered;
        TRY(produce([&](std::string_view lines) {
            return gathered.append(lines).size() < kPieceBytes ? Result<>()
                                                               : keep(number, gathered);
        }));
        return keep(number, gathered);
    }
    Result<> commit() override {
        std::string piece;
        for (const auto& [number, range] : pieces_) {
            piece.resize(range.end - range.begin);
            if (TRY(file_.read(piece, range.begin)) != piece.size())
                return fail(Errc::Corrupt, "a temporary file was cut short");
            if (std::fwrite(piece.data(), 1, piece.size(), stdout) == piece.size() &&
                std::fflush(stdout) == 0)
                continue;
            if (errno == EPIPE) break;  // the reader has seen enough, as `head` does
            return app::local_error("cannot write", "standard output");
        }
        return {};
    }

private:
    static constexpr size_t kPieceBytes = 1 << 20;

    Result<> keep(size_t number, std::string& piece) {
        const std::lock_guard lock(mutex_);
        TRY(file_.write(piece));
        pieces_.emplace(number, ByteRange{size_, size_ + piece.size()});
        size_ += piece.size();
        piece.clear();
        return {};
    }

    std::mutex mutex_;
    LocalFile file_;
    uint64_t size_ = 0;
    std::multimap<size_t, ByteRange> pieces_;
};

}  // namespace

Result<std::unique_ptr<Output>> open_output(const Location& location, const std::string& temporary,
                                            const app::RedisDoors* doors, JobState& state) {
    std::string path = location.name;
    while (path.size() > 1 && path.ends_with('/'))
        path.pop_back();
    if (location.kind == Location::Kind::Standard)
        return std::make_unique<PrintedOutput>(TRY(LocalFile::temporary(temporary)));
    if (location.kind == Location::Kind::Local) {
        auto output = std::make_unique<FolderOutput>(path);
        TRY(output->open());
        return output;
    }
    if (location.kind != Location::Kind::Files || !path.contains('/'))
        return fail(Errc::InvalidArgument,
                    "--output takes a local folder, files:BUCKET/FOLDER, or - for standard output");
    auto output = std::make_unique<StoredOutput>(path, temporary, *doors, state);
    TRY(output->open());
    return output;
}

}  // namespace asterias::mapreduce
