#include "tool/mapreduce/sorter.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/checksum/crc32c.h"

namespace asterias::mapreduce {
namespace {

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
