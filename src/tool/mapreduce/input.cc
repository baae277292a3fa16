#include "tool/mapreduce/input.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <mutex>
#include <poll.h>
#include <unistd.h>

#include "client/console/text.h"
#include "client/files/files.h"
#include "client/files/local_file.h"
#include "client/link.h"
#include "facet/topic_commands/api.h"
#include "tool/mapreduce/forms.h"
#include "wire/errors/kinds.h"

namespace asterias::mapreduce {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kSplitBytesLeast = 1 << 20;
constexpr uint64_t kSplitsOfAWorker = 4;  // so that the workers end at about the same time
constexpr size_t kStreamPieceBytes = 256 << 10, kFilePieceBytes = 2 << 20;
constexpr size_t kExaminedPieceBytes = 64 << 10;
constexpr int kStreamWaitMs = 100;

struct InputFile {
    std::string origin;
    uint64_t size;
    std::function<Result<ReadAt>()> open;
    size_t layers = 0;                // as in OpenedText
    bool ends_lines_with_cr = false;  // a file is cut only at an LF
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

// A pattern of the shell names it, and Hadoop's committers for S3 write a report into it.
bool is_mark_of_success(const std::string& path) { return fs::path(path).filename() == "_SUCCESS"; }

// Nothing is read before the first call of the source.
Source lines_of_bytes(Source bytes, const std::string& origin, const Job& job) {
    if (job.is_raw) return lines_of_text(std::move(bytes));
    auto decoded = [raw = std::move(bytes), origin,
                    text = Source()]() mutable -> Result<std::string_view> {
        if (!text) text = TRY(open_text(std::move(raw), origin)).text;
        return text();
    };
    return lines_of_text(with_plain_newlines(std::move(decoded)));
}

Source bytes_of(ReadAt read, size_t piece_bytes) {
    return [read_at = std::move(read), piece_bytes,
            offset = uint64_t{0}]() mutable -> Result<std::string_view> {
        const std::string_view piece = TRY(read_at(offset, piece_bytes));
        offset += piece.size();
        return piece;
    };
}

// Fills in the form of a file that `read` reads, or refuses it before the job begins.
Result<> examine(InputFile& file, ReadAt read) {
    auto opened = open_text(bytes_of(std::move(read), kExaminedPieceBytes), file.origin);
    const auto head = opened ? opened->text() : std::unexpected(opened.error());
    if (!head)
        return fail(head.error().code,
                    "the input " + app::shown(file.origin) + ": " + head.error().context);
    file.layers = opened->layers;
    file.ends_lines_with_cr = head->contains('\r') && !head->contains('\n');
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

Result<InputFile> local_file(const std::string& path, const Job& job) {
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
    InputFile file{path, size, open};
    if (job.is_raw) return file;
    ReadAt read = TRY(open());
    TRY(examine(file, std::move(read)));
    return file;
}

// Several splits that take turns at one source, for an input that cannot be divided beforehand.
std::vector<Split> shared_splits(const std::string& origin, Source lines, size_t count) {
    struct Shared {
        std::mutex mutex;
        Source lines;
        std::optional<Error> failure;  // a source is not called again after an error
    };
    const auto shared = std::make_shared<Shared>();
    shared->lines = std::move(lines);
    const auto open = [shared]() -> Result<Source> {
        return [shared, piece = std::string()]() mutable -> Result<std::string_view> {
            const std::lock_guard lock(shared->mutex);
            if (shared->failure) return std::unexpected(*shared->failure);
            const auto next = shared->lines ? shared->lines() : std::string_view();
            if (!next) return std::unexpected(shared->failure.emplace(next.error()));
            piece = *next;
            if (piece.empty()) shared->lines = nullptr;  // closes its connection
            return std::string_view(piece);
        };
    };
    return std::vector<Split>(count, {origin, "", std::nullopt, open});
}

Result<> find_local(const Location& input, const InputContext& context, Found& found) {
    const Job& job = context.job;
    std::error_code error;
    const bool is_standard = input.kind == Location::Kind::Standard;
    const fs::file_status status = is_standard ? fs::file_status() : fs::status(input.name, error);
    if (error)
        return fail(Errc::NotFound, "the input " + app::shown(input.name) + ": " + error.message() +
                                        ". A file of the cluster is written files:BUCKET/PATH");
    if (fs::is_regular_file(status)) {
        if (!is_mark_of_success(input.name))
            found.files.push_back(TRY(local_file(input.name, job)));
        return {};
    }
    if (!fs::is_directory(status)) {
        auto stream = TRY(is_standard ? app::LocalFile::copy_of(STDIN_FILENO, "standard input")
                                      : app::LocalFile::open(input.name));
        const std::string origin = is_standard ? "standard input" : input.name;
        const bool is_shared = !job.keeps_files_whole && (job.split_bytes || job.mapper.empty());
        Source lines = lines_of_bytes(stream_text(std::move(stream), context.state), origin, job);
        std::ranges::move(shared_splits(origin, std::move(lines), is_shared ? job.parallel : 1),
                          std::back_inserter(found.splits));
        return {};
    }
    for (const std::string& relative : TRY(app::files_below(input.name, is_hidden)))
        found.files.push_back(TRY(local_file(fs::path(input.name) / relative, job)));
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

// The references outlive the result.
ReadAt reader_of(const app::FileInfo& file, app::FileClient& client) {
    return [&file, &client, piece = Bytes()](uint64_t offset,
                                             size_t length) mutable -> Result<std::string_view> {
        piece = TRY(client.read(file, offset, length));
        return piece.view();
    };
}

Result<std::vector<app::FileInfo>> stored_files(const Location& input, app::FileClient& client) {
    std::vector<app::FileInfo> files;
    const bool is_folder = input.name.ends_with('/');
    if (!is_folder && input.name.contains('/')) {
        const auto file = client.info(input.name);
        if (file && !is_mark_of_success(input.name)) files.push_back(*file);
        if (file) return files;
        if (file.error().code != Errc::NotFound) return std::unexpected(file.error());
    }
    const std::string folder = is_folder ? input.name : input.name + "/";
    bool exists = false;
    TRY(client.list(folder, true, [&](const app::FileInfo& file) -> Result<> {
        exists = true;
        if (!is_hidden(file.path.substr(folder.size())) && !file.path.ends_with('/'))
            files.push_back(file);
        return {};
    }));
    if (exists) return files;
    return fail(Errc::NotFound, "the input " + app::shown(input.text()) + " has no file");
}

Result<> find_stored(const Location& input, const InputContext& context, Found& found) {
    app::FileClient client(*context.doors);
    for (const app::FileInfo& stored : TRY(stored_files(input, client))) {
        InputFile& file = found.files.emplace_back(stored_file(stored, *context.doors));
        if (!context.job.is_raw) TRY(examine(file, reader_of(stored, client)));
    }
    return {};
}

Source lines_in_range(ReadAt read, ByteRange range, const std::string& origin, const Job& job) {
    Source bytes = text_in_range(std::move(read), range);
    if (range.begin == 0 || job.is_raw) return lines_of_bytes(std::move(bytes), origin, job);
    return lines_of_text(with_plain_newlines(std::move(bytes)));
}

// The job outlives the splits.
void divide(const InputFile& file, uint64_t split_bytes, const Job& job,
            std::vector<Split>& splits) {
    if (file.size == 0) return;
    if (file.size <= split_bytes || file.layers > 0 || file.ends_lines_with_cr) {
        splits.push_back({file.origin, "", file.layers ? std::nullopt : std::optional(file.size),
                          [file, &job]() -> Result<Source> {
                              return lines_of_bytes(bytes_of(TRY(file.open()), kFilePieceBytes),
                                                    file.origin, job);
                          }});
        return;
    }
    const uint64_t count = (file.size + split_bytes - 1) / split_bytes, each = file.size / count;
    for (uint64_t i = 0; i < count; ++i) {
        const ByteRange range{i * each, i + 1 == count ? file.size : (i + 1) * each};
        const std::string part =
            "bytes " + std::to_string(range.begin) + " to " + std::to_string(range.end - 1);
        splits.push_back({file.origin, part, range.end - range.begin,
                          [file, range, &job]() -> Result<Source> {
                              return lines_in_range(TRY(file.open()), range, file.origin, job);
                          },
                          range.begin});
    }
}

// What a mapper receives does not depend on the number of cores. Without one, no cut can be seen.
uint64_t split_bytes_of(const Job& job, const std::vector<InputFile>& files) {
    if (job.keeps_files_whole) return UINT64_MAX;
    if (job.split_bytes || !job.mapper.empty()) return job.split_bytes.value_or(kSplitBytes);
    uint64_t total = 0;
    for (const InputFile& file : files)
        total += file.size;
    return std::clamp(total / (kSplitsOfAWorker * job.parallel) + 1, kSplitBytesLeast, kSplitBytes);
}

// A mapper that skips a header would lose a line of each part, so even --quiet shows this.
void warn_of_cuts(const Job& job, const std::vector<InputFile>& files) {
    if (job.split_bytes || job.keeps_files_whole || job.mapper.empty()) return;
    const auto cut = std::ranges::find_if(files, [](const InputFile& file) {
        return file.size > kSplitBytes && file.layers == 0 && !file.ends_lines_with_cr;
    });
    if (cut == files.end()) return;
    const app::Caller caller{"mapreduce", "--node", job.json};
    caller.tell(app::shown(cut->origin) +
                " has more than 128 MiB, and is cut among several mappers. If the mapper skips a "
                "header, use --whole-files. --split-size turns this remark off.");
}

constexpr const char* kJoinedCounter = "asterias,records with line breaks or tabs made blanks";
constexpr const char* kNoStringCounter = "asterias,skipped keys that hold no string";
constexpr const char* kTombstoneCounter = "asterias,skipped tombstones";

Result<> add_record(std::string& lines, std::string_view key, std::string_view value,
                    JobState& state) {
    const size_t begin = lines.size();
    lines.append(key).append("\t").append(value);
    const bool has_breaks = key.find_first_of("\t\r\n") != std::string_view::npos ||
                            value.contains('\n') || value.contains('\r');
    for (size_t at = begin; has_breaks && at < lines.size(); ++at)
        if (lines[at] == '\n' || lines[at] == '\r' ||
            (lines[at] == '\t' && at < begin + key.size()))
            lines[at] = ' ';
    lines.push_back('\n');
    return has_breaks ? state.count(kJoinedCounter, 1) : Result<>();
}

class PartitionKeys {
public:
    PartitionKeys(const InputContext& context, std::string keyspace, std::string partition)
        : link_(*context.doors),
          state_(context.state),
          keyspace_(std::move(keyspace)),
          partition_(std::move(partition)) {}

    Result<std::string_view> operator()() {
        lines_.clear();
        while (lines_.empty() && (place_ || taken_ < keys_.size())) {
            TRY(state_.check());
            TRY(taken_ < keys_.size() ? read_values() : read_keys());
        }
        return std::string_view(lines_);
    }

private:
    static constexpr size_t kValuesBytesUsual = 1 << 20, kValuesAtOnceMost = 1024;

    Result<> read_keys() {
        const std::string prefix = keyspace_ == "default" ? "" : keyspace_ + ":";
        resp::Value page =
            TRY(link_.ask({"ASTERIAS.KEYS", keyspace_, partition_, prefix, *place_}));
        if (page.items.size() != 2) return fail(Errc::Corrupt, "the node has sent no page of keys");
        place_ = page.items[0].is_null() ? std::nullopt : std::optional(page.items[0].text.str());
        keys_ = std::move(page.items[1].items);
        taken_ = 0;
        return {};
    }

    // The number of keys per request adapts to the size of their values.
    Result<> read_values() {
        const auto keys =
            std::span(keys_).subspan(taken_, std::min(at_once_, keys_.size() - taken_));
        app::RespClient::Command command{"MGET"};
        for (const resp::Value& key : keys)
            command.push_back(key.text.str());
        const auto values = link_.ask(std::move(command));
        if (!values && keys.size() > 1 &&
            errors::is(values.error().context, errors::ReplyTooLarge)) {
            at_once_ = 1;
            return {};
        }
        if (!values) return std::unexpected(values.error());
        if (values->items.size() != keys.size())
            return fail(Errc::Corrupt, "the node has sent too few values");
        for (size_t i = 0; const resp::Value& value : values->items) {
            const std::string_view key = keys[i++].text.view();
            TRY(value.is_null() ? state_.count(kNoStringCounter, 1)
                                : add_record(lines_, key, value.text.view(), state_));
        }
        taken_ += keys.size();
        at_once_ = lines_.size() > kValuesBytesUsual ? (keys.size() + 1) / 2
                                                     : std::min(at_once_ * 2, kValuesAtOnceMost);
        return {};
    }

    app::RetryingLink link_;
    JobState& state_;
    std::string keyspace_, partition_;
    std::optional<std::string> place_ = "";
    std::vector<resp::Value> keys_;
    size_t taken_ = 0, at_once_ = 8;
    std::string lines_;
};

class PartitionRecords {
public:
    PartitionRecords(const InputContext& context, std::string topic, const api::TopicLog& log)
        : link_(*context.doors),
          state_(context.state),
          topic_(std::move(topic)),
          partition_(std::to_string(log.partition)),
          offset_(log.first),
          end_(log.stable) {}

    Result<std::string_view> operator()() {
        lines_.clear();
        while (lines_.empty() && offset_ < end_) {
            TRY(state_.check());
            TRY(read_page());
        }
        return std::string_view(lines_);
    }

private:
    Result<> read_page() {
        const resp::Value reply =
            TRY(link_.ask(api::TopicRead{topic_, partition_, offset_, /*count=*/1000}));
        const auto page = kv::from_reply<api::TopicPage<>>(reply);
        for (const api::TopicRecord& record : page.records) {
            if (record.offset >= end_) break;
            const std::string_view key = record.key ? record.key->view() : std::string_view();
            TRY(record.value ? add_record(lines_, key, record.value->view(), state_)
                             : state_.count(kTombstoneCounter, 1));
        }
        const std::string& cursor = page.cursor;  // PARTITION:OFFSET
        const int64_t next = std::strtoll(cursor.c_str() + (cursor.find(':') + 1), nullptr, 10);
        if (next <= offset_)
            return fail(Errc::Conflict, "the partition has become shorter since the job began");
        offset_ = next;
        return {};
    }

    app::RetryingLink link_;
    JobState& state_;
    std::string topic_, partition_;
    int64_t offset_, end_;
    std::string lines_;
};

Result<resp::Value> ask_about(const Location& input, const app::RespClient::Command& command,
                              const InputContext& context) {
    auto reply = app::RetryingLink(*context.doors).ask(command);
    if (reply) return reply;
    Error& error = reply.error();
    if (errors::is(error.context, errors::NoSuchKeyspace)) error.code = Errc::NotFound;
    error.context.insert(0, "the input " + app::shown(input.text()) + ": ");
    return reply;
}

// If there are fewer partitions than workers, several mappers share each partition.
void add_partition(std::vector<Split>& splits, const Location& input, const std::string& partition,
                   Source lines, size_t mappers) {
    for (Split& split : shared_splits(input.text(), std::move(lines), mappers)) {
        split.part = "partition " + partition;
        splits.push_back(std::move(split));
    }
}

// Each partition gets a single mapper, which therefore sees a key's records in order.
Result<std::vector<Split>> topic_splits(const Location& topic, const InputContext& context) {
    const resp::Value info = TRY(ask_about(topic, api::TopicInfo{topic.name}, context));
    std::vector<Split> splits;
    const auto details = kv::from_reply<api::TopicDetails>(info);
    for (const api::TopicLog& log : details.logs)
        if (log.first < log.stable)
            add_partition(splits, topic, std::to_string(log.partition),
                          PartitionRecords(context, topic.name, log), 1);
    return splits;
}

// A key or a record is the line KEY<TAB>VALUE.
Result<std::vector<Split>> keyspace_splits(const Location& keyspace, const InputContext& context) {
    const resp::Value partitions =
        TRY(ask_about(keyspace, {"ASTERIAS.KEYS", keyspace.name}, context));
    std::vector<Split> splits;
    for (const resp::Value& number : partitions.items) {
        const std::string partition = std::to_string(number.integer);
        add_partition(splits, keyspace, partition, PartitionKeys(context, keyspace.name, partition),
                      (context.job.parallel - 1) / partitions.items.size() + 1);
    }
    return splits;
}

}  // namespace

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
    warn_of_cuts(context.job, found.files);
    const uint64_t split_bytes = split_bytes_of(context.job, found.files);
    for (const InputFile& file : found.files)
        divide(file, split_bytes, context.job, found.splits);
    return std::move(found.splits);
}

Result<> check_for_spark(const Job& job, const app::RedisDoors& doors) {
    app::FileClient client(doors);
    std::vector<InputFile> files;
    for (const std::string& text : job.inputs) {
        const Location input = TRY(location_of(text));
        if (input.kind != Location::Kind::Files) continue;
        for (const app::FileInfo& stored : TRY(stored_files(input, client))) {
            const auto is_ending = [&](const char* ending) {
                return stored.path.ends_with(ending);
            };
            // Spark unpacks these itself, and fails if their bytes are of another kind.
            if (std::ranges::any_of(std::array{".bz2", ".deflate", ".lz4", ".snappy", ".zst"},
                                    is_ending) &&
                !fs::path(stored.path).stem().native().ends_with(".tar"))
                continue;
            InputFile& file = files.emplace_back(stored_file(stored, doors));
            TRY(examine(file, reader_of(stored, client)));
            if (file.layers > (is_ending(".gz") ? 1U : 0U))
                return fail(Errc::InvalidArgument,
                            "the input " + app::shown(file.origin) +
                                " is compressed without the ending of its format, or is UTF-16 or "
                                "UTF-32. Spark would misread it; use --engine embedded");
        }
    }
    warn_of_cuts(job, files);
    return {};
}

// Keyspaces and topics as the input of a job.

}  // namespace asterias::mapreduce
