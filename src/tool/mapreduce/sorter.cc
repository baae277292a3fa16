#include "tool/mapreduce/sorter.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/checksum/crc32c.h"

namespace asterias::mapreduce {
namespace {

constexpr size_t kRunBufferBytes = 64 << 10;
constexpr size_t kMergedPieceBytes = 256 << 10;

struct RecordHead {
    uint32_t size, count;
};

Error scratch_error(Error error) {
    error.context += "; --temporary names another folder for the sorted lines";
    return error;
}

class RunReader {
public:
    explicit RunReader(Run run) : run_(run) {}

    // Returns false at the end of the run. The last record becomes invalid.
    Result<bool> advance() {
        if (at_ == buffer_.size() && run_.range.begin == run_.range.end) return false;
        RecordHead head{};
        TRY(need(sizeof head));
        std::memcpy(&head, buffer_.data() + at_, sizeof head);
        TRY(need(sizeof head + head.size));
        record = {{buffer_.data() + at_ + sizeof head, head.size}, head.count};
        at_ += sizeof head + head.size;
        return true;
    }

    Record record;

private:
    Result<> need(size_t bytes) {
        if (buffer_.size() - at_ >= bytes) return {};
        buffer_ = buffer_.substr(std::exchange(at_, 0));  // also frees the room of a long line
        const size_t kept = buffer_.size();
        const size_t more =
            std::min(std::max(bytes - kept, kRunBufferBytes), run_.range.end - run_.range.begin);
        if (kept + more < bytes) return fail(Errc::Corrupt, "a temporary file was damaged");
        buffer_.resize(kept + more);
        const uint64_t offset = std::exchange(run_.range.begin, run_.range.begin + more);
        return run_.scratch->read(offset, std::span(buffer_).subspan(kept));
    }

    Run run_;
    std::string buffer_;
    size_t at_ = 0;
};

class Merger {
public:
    explicit Merger(std::span<const Run> runs) {
        for (const Run& run : runs)
            readers_.push_back(std::make_unique<RunReader>(run));
        waiting_ = readers_.size();
    }

    // A count of 0 is the end. The line is valid until the next call.
    Result<Record> next() {
        for (; waiting_ > 0; --waiting_) {
            const auto reader = readers_.end() - static_cast<ptrdiff_t>(waiting_);
            if (TRY((*reader)->advance())) {
                std::push_heap(readers_.begin(), reader + 1, comes_later);
                continue;
            }
            std::swap(*reader, readers_.back());
            readers_.pop_back();
        }
        if (readers_.empty()) return Record();
        std::ranges::pop_heap(readers_, comes_later);
        waiting_ = 1;
        return readers_.back()->record;
    }

private:
    using Reader = std::unique_ptr<RunReader>;
    static bool comes_later(const Reader& first, const Reader& second) {
        return comes_before(second->record.line, first->record.line);
    }

    std::vector<Reader> readers_;  // a heap, and behind it those that have to advance
    size_t waiting_ = 0;
};

Result<Run> merge_into(std::span<const Run> runs, Scratch& spare) {
    const uint64_t begin = spare.size();
    Merger merger(runs);
    for (Record record = TRY(merger.next()); record.count > 0; record = TRY(merger.next()))
        TRY(spare.append(record));
    TRY(spare.flush());
    return Run{&spare, {begin, spare.size()}};
}

constexpr size_t kBlockBytesMost = size_t{2} << 30;  // offsets have 32 bits
constexpr size_t kRecentMost = 1 << 19, kRecentProbes = 4;

uint64_t prefix_of(std::string_view key) {
    uint64_t prefix = 0;
    for (size_t i = 0; i < sizeof prefix; ++i)
        prefix = prefix << 8 | (i < key.size() ? static_cast<uint8_t>(key[i]) : 0);
    return prefix;
}

// A CRC is linear, so similar keys would share its low bits without the multiplication.
uint32_t hash_of(std::string_view bytes) {
    return static_cast<uint32_t>((crc32c(bytes) + uint64_t{1}) * 0x9e3779b97f4a7c15 >> 32);
}

}  // namespace

Result<> Scratch::append(Record record) {
    const RecordHead head{static_cast<uint32_t>(record.line.size()), record.count};
    pending_.append(reinterpret_cast<const char*>(&head), sizeof head).append(record.line);
    return pending_.size() < kMergedPieceBytes ? Result<>() : flush();
}

Result<> Scratch::flush() {
    if (pending_.empty()) return {};
    if (!file_.is_open()) {
        auto made = app::LocalFile::temporary(folder_);
        if (!made) return std::unexpected(scratch_error(made.error()));
        file_ = std::move(*made);
    }
    if (const auto written = file_.write(pending_); !written)
        return std::unexpected(scratch_error(written.error()));
    flushed_ += pending_.size();
    pending_.clear();
    return {};
}

Result<> Scratch::read(uint64_t offset, std::span<char> into) const {
    if (TRY(file_.read(into, offset)) == into.size()) return {};
    return fail(Errc::Corrupt, "a temporary file was cut short");
}

Result<Source> merge(std::vector<Run> runs, Scratch& spare, size_t at_once) {
    std::erase_if(runs, [](const Run& run) { return run.range.begin == run.range.end; });
    size_t first = 0;
    while (runs.size() - first > at_once) {
        const size_t count = std::min(at_once, runs.size() - first - at_once + 1);
        const Run merged = TRY(merge_into(std::span(runs).subspan(first, count), spare));
        runs.push_back(merged);
        first += count;
    }
    return [merger = Merger(std::span(runs).subspan(first)), record = Record(),
            piece = std::string()]() mutable -> Result<std::string_view> {
        piece.clear();
        while (piece.size() < kMergedPieceBytes) {
            if (record.count == 0) record = TRY(merger.next());
            if (record.count == 0) break;
            // Copies of a frequent line are doubled, not appended one by one.
            const size_t start = piece.size(), size = record.line.size() + 1;
            const size_t copies = std::min<size_t>(record.count, kMergedPieceBytes / size + 1);
            piece.append(record.line).push_back('\n');
            for (size_t made = 1; made < copies; made *= 2)
                piece.append(piece, start, std::min(made, copies - made) * size);
            record.count -= static_cast<uint32_t>(copies);
        }
        return std::string_view(piece);
    };
}

Sorter::Sorter(size_t memory_bytes)
    : usual_bytes_(std::min(memory_bytes - memory_bytes / 16, kBlockBytesMost)),
      recent_(std::clamp(std::bit_floor(memory_bytes / 16 / sizeof(Recent)), kRecentProbes,
                         kRecentMost)) {
    allocate(usual_bytes_);
}

void Sorter::allocate(size_t bytes) {
    block_.reset();
    block_ = std::make_unique_for_overwrite<Entry[]>(bytes / sizeof(Entry) + 1);
    block_bytes_ = text_begin_ = bytes;
}

std::string_view Sorter::add(std::string_view lines) {
    while (!lines.empty()) {
        const size_t size = lines.find('\n');
        if (!add_line({lines.data(), size})) break;
        lines.remove_prefix(size + 1);
    }
    return lines;
}

bool Sorter::add_line(std::string_view line) {
    const uint32_t hash = hash_of(line);
    Recent* const group = &recent_[hash & (recent_.size() - kRecentProbes)];
    Recent* place = group + hash % kRecentProbes;
    for (Recent* recent = group; recent != group + kRecentProbes; ++recent) {
        if (recent->number == 0) {
            place = recent;
            break;
        }
        if (recent->hash != hash) continue;
        Entry& known = block_[recent->number - 1];
        place = recent;
        if (line_of(known) != line || known.count == UINT32_MAX) break;
        ++known.count;
        return true;
    }
    if ((entries_ + 1) * sizeof(Entry) + line.size() > text_begin_) {
        if (!empty()) return false;
        allocate(sizeof(Entry) + line.size());
    }
    text_begin_ -= line.size();
    std::memcpy(text() + text_begin_, line.data(), line.size());
    block_[entries_++] = {prefix_of(key_of(line)), static_cast<uint32_t>(text_begin_),
                          static_cast<uint32_t>(line.size()), 1, 0};
    *place = {hash, static_cast<uint32_t>(entries_)};
    return true;
}

Result<std::vector<Run>> Sorter::spill(Scratch& scratch, uint32_t partitions) {
    const std::span entries(block_.get(), entries_);
    if (partitions > 1)
        for (Entry& entry : entries)
            entry.partition = hash_of(key_of(line_of(entry))) % partitions;
    std::ranges::sort(entries, [this](const Entry& first, const Entry& second) {
        if (first.partition != second.partition) return first.partition < second.partition;
        if (first.prefix != second.prefix) return first.prefix < second.prefix;
        return comes_before(line_of(first), line_of(second));
    });
    std::vector<Run> runs;
    auto entry = entries.begin();
    for (uint32_t partition = 0; partition < partitions; ++partition) {
        const uint64_t begin = scratch.size();
        for (; entry != entries.end() && entry->partition == partition; ++entry)
            TRY(scratch.append({line_of(*entry), entry->count}));
        runs.push_back({&scratch, {begin, scratch.size()}});
    }
    TRY(scratch.flush());
    entries_ = 0;
    text_begin_ = block_bytes_;
    if (block_bytes_ != usual_bytes_) allocate(usual_bytes_);
    std::ranges::fill(recent_, Recent());
    return runs;
}

}  // namespace asterias::mapreduce
