#include "tool/backup/backup_files.h"

#include "facet/chunk/inventory.h"
#include "facet/file/envelope.h"
#include "facet/file/records.h"

namespace asterias::app {
namespace {

std::optional<file::Manifest> manifest_in(const kv::Item& item) {
    if (item.space != kv::Space::Elements ||
        !item.key.view().starts_with(std::to_underlying(file::Table::Manifest)))
        return std::nullopt;
    return members::decode<file::Manifest>(item.value);
}

}  // namespace

void FileInventory::note(std::string_view keyspace, const archive::Chunk& chunk,
                         const std::vector<kv::Item>& items) {
    const kv::Facet facet = kv::facet_of(keyspace);
    if (facet != kv::Facet::Files && !kv::is_chunks(facet)) return;
    Noted& noted = noted_[chunk.file()] = {};
    for (const kv::Item& item : items) {
        if (kv::is_chunks(facet)) {
            if (const auto present = chunk::present_in(item))
                noted.present.emplace_back(present->place.blob, present->bytes);
        } else if (const auto manifest = manifest_in(item);
                   manifest && !manifest->extents.empty()) {
            Sizes& needed = noted.files.emplace_back();
            for (const file::Extent& extent : manifest->extents)
                needed.emplace_back(extent.blob, file::stored_bytes(*manifest, extent));
        }
    }
}

uint64_t FileInventory::count_broken(const archive::Manifest& manifest) const {
    std::vector<const Noted*> all;
    for (const archive::Chunk& chunk : manifest.chunks())
        if (const auto found = noted_.find(chunk.file()); found != noted_.end())
            all.push_back(&found->second);
    std::map<uint64_t, uint64_t> bytes_of;
    for (const Noted* noted : all)
        for (const auto& [blob, bytes] : noted->present)
            bytes_of[blob] += bytes;
    const auto is_short = [&bytes_of](const auto& one) { return bytes_of[one.first] < one.second; };
    uint64_t broken = 0;
    for (const Noted* noted : all)
        for (const Sizes& needed : noted->files)
            broken += std::ranges::any_of(needed, is_short);
    return broken;
}

}  // namespace asterias::app
