#include "tool/mapreduce/input.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <mutex>
#include <poll.h>
#include <unistd.h>

#include "client/console/text.h"
#include "client/files/files.h"
#include "client/files/local_file.h"

namespace asterias::mapreduce {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kSplitBytesLeast = 1 << 20, kSplitBytesMost = 128 << 20;
constexpr uint64_t kSplitsOfAWorker = 4;  // so that the workers end at about the same time
constexpr size_t kStreamPieceBytes = 256 << 10;
constexpr int kStreamWaitMs = 100;

struct InputFile {
    std::string origin;
    uint64_t size;
    std::function<Result<ReadAt>()> open;
};

struct Found {
    std::vector<InputFile> files;
    std::vector<Split> splits;
};

// As in Hadoop, so the output of one job can be the input of the next.
bool is_hidden(std::string_view relative) {
    return relative.starts_with('_') || relative.starts_with('.') || relative.contains("/_") ||
           relative.contains("/.");
}

Result<> check_is_text(const std::string& origin) {
    for (const char* ending : {".gz", ".bz2", ".xz", ".zst", ".lz4", ".snappy", ".zip", ".parquet"})
        if (origin.ends_with(ending))
            return fail(Errc::InvalidArgument,
                        app::shown(origin) + " is no plain text, and files of the type " + ending +
                            " are not supported. Unpack it into a pipe, and use --input -");
    return {};
}

Source stream_text(app::LocalFile stream, JobState& state) {
    return [file = std::move(stream), piece = std::string(kStreamPieceBytes, '\0'),
            &state]() mutable -> Result<std::string_view> {
        for (pollfd wait{file.descriptor(), POLLIN, 0}; ::poll(&wait, 1, kStreamWaitMs) <= 0;)
            TRY(state.check());
        return std::string_view(piece.data(), TRY(file.read_some(piece)));
    };
}

Result<InputFile> local_file(const std::string& path) {
    const app::LocalFile probe = TRY(app::LocalFile::open(path));
    const uint64_t size = TRY(probe.size());
    const auto open = [path, size]() -> Result<ReadAt> {
        return [file = TRY(app::LocalFile::open(path)), piece = std::string(), path, size](
                   uint64_t offset, size_t length) mutable -> Result<std::string_view> {
            piece.resize(std::min(length, size - std::min(size, offset)));
            if (TRY(file.read(piece, offset)) == piece.size()) return std::string_view(piece);
            return fail(Errc::Io, app::shown(path) + " became shorter while the job ran");
        };
    };
    return InputFile{path, size, open};
}

Result<> find_local(const Location& input, const InputContext& context, Found& found) {
    std::error_code error;
    const bool is_standard = input.kind == Location::Kind::Standard;
    const fs::file_status status = is_standard ? fs::file_status() : fs::status(input.name, error);
    if (error)
        return fail(Errc::NotFound, "the input " + app::shown(input.name) + ": " + error.message() +
                                        ". A file of the cluster is written files:BUCKET/PATH");
    if (fs::is_regular_file(status)) {
        found.files.push_back(TRY(local_file(input.name)));
        return {};
    }
    if (!fs::is_directory(status)) {
        auto stream = TRY(is_standard ? app::LocalFile::copy_of(STDIN_FILENO, "standard input")
                                      : app::LocalFile::open(input.name));
        std::ranges::move(
            shared_splits(is_standard ? "standard input" : input.name,
                          lines_of_text(stream_text(std::move(stream), context.state)),
                          context.parallel),
            std::back_inserter(found.splits));
        return {};
    }
    for (const std::string& relative : TRY(app::files_below(input.name, is_hidden)))
        found.files.push_back(TRY(local_file(fs::path(input.name) / relative)));
    return {};
}

InputFile stored_file(const app::FileInfo& file, const app::RedisDoors& doors) {
    const auto open = [file, &doors]() -> Result<ReadAt> {
        return [client = app::FileClient(doors), piece = Bytes(), file](
                   uint64_t offset, size_t length) mutable -> Result<std::string_view> {
            piece = TRY(client.read(file, offset, length));
            return piece.view();
        };
    };
    return {"files:" + file.path, file.size, open};
}

Result<> find_stored(const Location& input, const InputContext& context, Found& found) {
    app::FileClient client(*context.doors);
    const bool is_folder = input.name.ends_with('/');
    if (!is_folder && input.name.contains('/')) {
        const auto file = client.info(input.name);
        if (file) found.files.push_back(stored_file(*file, *context.doors));
        if (file) return {};
        if (file.error().code != Errc::NotFound) return std::unexpected(file.error());
    }
    const std::string folder = is_folder ? input.name : input.name + "/";
    bool exists = false;
    TRY(client.list(folder, true, [&](const app::FileInfo& file) -> Result<> {
        exists = true;
        if (!is_hidden(file.path.substr(folder.size())) && !file.path.ends_with('/'))
            found.files.push_back(stored_file(file, *context.doors));
        return {};
    }));
    if (exists) return {};
    return fail(Errc::NotFound, "the input " + app::shown(input.text()) + " has no file");
}

void divide(const InputFile& file, uint64_t split_bytes, std::vector<Split>& splits) {
    const uint64_t count = (file.size + split_bytes - 1) / split_bytes;
    for (uint64_t i = 0; i < count; ++i) {
        const uint64_t each = file.size / count;
        const ByteRange range{i * each, i + 1 == count ? file.size : (i + 1) * each};
        const std::string part =
            "bytes " + std::to_string(range.begin) + " to " + std::to_string(range.end - 1);
        splits.push_back({file.origin, count > 1 ? part : "", range.end - range.begin,
                          [open = file.open, range]() -> Result<Source> {
                              return lines_of_text(text_in_range(TRY(open()), range));
                          }});
    }
}

}  // namespace

std::vector<Split> shared_splits(const std::string& origin, Source lines, size_t count) {
    struct Shared {
        std::mutex mutex;
        Source lines;
    };
    const auto shared = std::make_shared<Shared>();
    shared->lines = std::move(lines);
    const auto open = [shared]() -> Result<Source> {
        return [shared, piece = std::string()]() mutable -> Result<std::string_view> {
            const std::lock_guard lock(shared->mutex);
            piece = shared->lines ? TRY(shared->lines()) : "";
            if (piece.empty()) shared->lines = nullptr;  // closes its connection
            return std::string_view(piece);
        };
    };
    return std::vector<Split>(count, {origin, "", std::nullopt, open});
}

Result<std::vector<Split>> splits_of(const std::vector<Location>& inputs,
                                     const InputContext& context) {
    Found found;
    for (const Location& input : inputs) {
        using enum Location::Kind;
        if (input.kind == Files) {
            TRY(find_stored(input, context, found));
        } else if (input.kind == Local || input.kind == Standard) {
            TRY(find_local(input, context, found));
        } else {
            auto splits =
                TRY((input.kind == Topic ? topic_splits : keyspace_splits)(input, context));
            std::ranges::move(splits, std::back_inserter(found.splits));
        }
    }
    uint64_t total = 0;
    for (const InputFile& file : found.files) {
        TRY(check_is_text(file.origin));
        total += file.size;
    }
    const uint64_t split_bytes = std::clamp(total / (kSplitsOfAWorker * context.parallel) + 1,
                                            kSplitBytesLeast, kSplitBytesMost);
    for (const InputFile& file : found.files)
        divide(file, split_bytes, found.splits);
    return std::move(found.splits);
}

}  // namespace asterias::mapreduce
