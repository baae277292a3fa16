#include "service/names/copy_file.h"

#include "base/checksum/crc32c.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::names {
namespace {

constexpr uint8_t kCopyFormat = 1;
constexpr size_t kFrameEntries = 512;
constexpr uint64_t kAppendedBytesLeast = 1024 * 1024, kQueuedBytesMost = 16 * 1024 * 1024;
constexpr Duration kWritePause = milliseconds(200);
constexpr int kPausesAfterError = 25;

Bytes encode_frame(const CopyFile::Frame& frame) {
    wire::Writer body, out;
    const auto& [recoveries, lineage, revision] = frame.position;
    body.u8(kCopyFormat).u64(recoveries).u64(lineage).u64(revision);
    for (const Bytes& entry : frame.entries)
        body.bytes(entry);
    return out.u32(crc32c(body.view())).bytes(body.view()).take();
}

std::optional<CopyFile::Frame> read_frame(wire::Reader& file) {
    const uint32_t checksum = file.u32();
    const Bytes body = file.bytes();
    wire::Reader in(body);
    if (crc32c(body.view()) != checksum || in.u8() != kCopyFormat) return std::nullopt;
    CopyFile::Frame frame{{in.u64(), in.u64(), in.u64()}, {}};
    while (!in.at_end())
        frame.entries.push_back(in.bytes());
    return in.ok() ? std::optional(std::move(frame)) : std::nullopt;
}

}  // namespace

CopyFile::CopyFile(const NamesParts& parts, const SharedCopy& copy)
    : parts_(parts),
      copy_(copy),
      path_(parts.directory + "/names"),
      saved_revision_(parts.registry.gauge(
          "asterias_names_saved_revision",
          "Revision of the service names that this node would serve after a restart without a "
          "majority.")) {}

port::Task<std::vector<CopyFile::Frame>> CopyFile::load() {
    const auto content = co_await port::read_file(parts_.shard.disk(), path_);
    std::vector<Frame> frames;
    wire::Reader in(content.value_or(Bytes()));
    while (auto frame = read_frame(in))
        frames.push_back(std::move(*frame));
    // An empty frame ends the initial content. Ignore a partial file, which would hide services.
    if (std::ranges::none_of(frames, [](const Frame& one) { return one.entries.empty(); }))
        frames.clear();
    if (!frames.empty()) saved_revision_.set(static_cast<int64_t>(frames.back().position.revision));
    co_return frames;
}

void CopyFile::add(const Frame& frame) {
    position_ = frame.position;
    needs_rewrite_ |=
        queued_bytes_ > kQueuedBytesMost || bytes_ > 2 * rewritten_bytes_ + kAppendedBytesLeast;
    if (!needs_rewrite_) queued_bytes_ += queued_.emplace_back(encode_frame(frame)).size();
    if (!is_closed_ && !std::exchange(is_running_, true))
        parts_.scope.spawn("names.copy_file", run());
}

void CopyFile::close() { is_closed_ = true; }

// Writes the queued changes. After close(), it makes one last write.
port::Task<> CopyFile::run() {
    for (bool is_last = false; !is_last && (needs_rewrite_ || !queued_.empty());) {
        is_last = is_closed_;
        const uint64_t revision = position_.revision;
        auto writing = needs_rewrite_ ? rewrite() : append();
        const auto written = co_await std::move(writing);
        if (written) saved_revision_.set(static_cast<int64_t>(revision));
        if (!written && trouble_.empty())
            parts_.log.warn("the copy of the names cannot be saved: " + written.error().describe());
        trouble_ = written ? "" : written.error().describe();
        needs_rewrite_ |= !written;
        for (int i = written ? 1 : kPausesAfterError; i > 0 && !is_closed_; --i)
            co_await port::sleep(parts_.shard, kWritePause);
    }
    is_running_ = false;
}

port::Task<Result<void>> CopyFile::append() {
    const uint64_t at = bytes_;
    bytes_ += std::exchange(queued_bytes_, 0);
    std::vector<Bytes> frames = std::exchange(queued_, {});
    co_return co_await file_->write(at, std::move(frames), port::Durability::Synced);
}

// Changes that arrive during the rewrite are queued, and appended to the new file afterwards.
port::Task<Result<void>> CopyFile::rewrite() {
    port::Disk& disk = parts_.shard.disk();
    const std::string aside = path_ + ".new";
    const Position position = position_;
    needs_rewrite_ = false;
    queued_.clear();
    bytes_ = queued_bytes_ = 0;
    file_.reset();
    std::ignore = co_await disk.remove(aside);
    auto file = co_await disk.open(aside, port::OpenMode::Create);
    if (!file) co_return std::unexpected(file.error());
    std::string last_id, last_name, last_rule;
    uint64_t size = 0;
    for (bool is_last = false; !is_last;) {
        std::vector<Bytes> entries = next_instances(last_id);
        if (entries.empty()) entries = next_links(last_name);
        if (entries.empty()) entries = next_rule(last_rule);
        is_last = entries.empty();
        std::vector<Bytes> frame{encode_frame({position, std::move(entries)})};
        const uint64_t at = std::exchange(size, size + frame[0].size());
        const auto durability = is_last ? port::Durability::Synced : port::Durability::Volatile;
        const auto written = co_await (*file)->write(at, std::move(frame), durability);
        if (written) continue;
        std::ignore = co_await disk.remove(aside);
        co_return written;
    }
    if (auto renamed = co_await disk.rename(aside, path_); !renamed) co_return renamed;
    file_ = std::move(*file);
    bytes_ = rewritten_bytes_ = size;
    co_return co_await disk.sync_directory(parts_.directory);
}

std::vector<Bytes> CopyFile::next_instances(std::string& after) const {
    const Instances& all = copy_.own().directory.instances();
    std::vector<Bytes> entries;
    for (auto at = all.upper_bound(after); at != all.end() && entries.size() < kFrameEntries;
         ++at) {
        entries.push_back(encode(**at));
        after = (*at)->id;
    }
    return entries;
}

std::vector<Bytes> CopyFile::next_links(std::string& after) const {
    const Directory::Services& all = copy_.own().directory.services();
    std::vector<Bytes> entries;
    for (auto at = all.upper_bound(after); at != all.end() && entries.size() < kFrameEntries;
         ++at) {
        if (at->second.link.empty()) continue;
        entries.push_back(encode(Link{at->first, at->second.link}));
        after = at->first;
    }
    return entries;
}

std::vector<Bytes> CopyFile::next_rule(std::string& after) const {
    const Directory::Rules& all = copy_.own().directory.rules();
    const auto at = all.upper_bound(after);
    if (at == all.end()) return {};
    after = at->first;
    return {encode(Rule{at->first, *at->second.text})};
}

}  // namespace asterias::names
