#include <algorithm>

#include "engine/rocks/packs/places_internal.h"

namespace asterias::engine::packs {
namespace {

std::vector<uint64_t> first_packs(const std::map<uint64_t, uint64_t>& sizes, size_t count_max) {
    std::vector<uint64_t> packs;
    for (auto next = sizes.begin(); next != sizes.end() && packs.size() < count_max; ++next)
        packs.push_back(next->first);
    return packs;
}

}  // namespace

Folder& Places::folder_at(const std::string& path) {
    const std::lock_guard lock(mutex_);
    return folders_.try_emplace(path, path, &home, gate_).first->second;
}

Folder* Places::place_of(uint64_t pack) const {
    for (const auto& [folder, content] : contents_)
        if (content.sizes.contains(pack)) return folder;
    return nullptr;
}

Places::Found Places::find(uint64_t pack) {
    const std::lock_guard lock(mutex_);
    Folder* const place = place_of(pack);
    Found found{place ? place : &home, nullptr};
    if (const auto open = readers_.find(pack); open != readers_.end()) {
        open->second.used = ++reads_;
        found.reader = open->second.file;
    }
    return found;
}

void Places::keep_open(uint64_t pack, const Found& found) {
    ReaderPtr closed;
    const std::lock_guard lock(mutex_);
    if (place_of(pack) != found.folder) return;
    if (readers_.size() >= readers_max_) {
        const auto oldest =
            std::ranges::min_element(readers_, {}, [](const auto& one) { return one.second.used; });
        closed = std::move(oldest->second.file);
        readers_.erase(oldest);
    }
    readers_.try_emplace(pack, found.reader, ++reads_);
}

std::vector<uint64_t> Places::packs_in(Folder& folder, size_t count_max) {
    const std::lock_guard lock(mutex_);
    return first_packs(contents_[&folder].sizes, count_max);
}

uint64_t Places::bytes_in(Folder& folder) {
    const std::lock_guard lock(mutex_);
    return contents_[&folder].bytes;
}

Places::ReaderPtr Places::take_out(uint64_t pack) {
    if (Folder* const place = place_of(pack))
        contents_[place].bytes -= contents_[place].sizes.extract(pack).mapped();
    const auto open = readers_.extract(pack);
    return open ? open.mapped().file : nullptr;
}

Places::ReaderPtr Places::put_in(uint64_t pack, Folder& folder, uint64_t bytes) {
    if (Folder* const before = place_of(pack)) contents_[before].surplus.insert(pack);
    ReaderPtr closed = take_out(pack);
    Content& content = contents_[&folder];
    content.surplus.erase(pack);
    content.sizes[pack] = bytes;
    content.bytes += bytes;
    if (missing_.contains(pack) && missing_[pack] <= bytes) missing_.erase(pack);
    return closed;
}

void Places::put(uint64_t pack, Folder& folder, uint64_t bytes) {
    ReaderPtr closed;
    const std::lock_guard lock(mutex_);
    closed = put_in(pack, folder, bytes);
}

void Places::offer(uint64_t pack, Folder& folder, uint64_t bytes) {
    ReaderPtr closed;
    const std::lock_guard lock(mutex_);
    Folder* const place = place_of(pack);
    if (!place || (missing_.contains(pack) && contents_[place].sizes[pack] < bytes))
        closed = put_in(pack, folder, bytes);
    else if (place != &folder)
        contents_[&folder].surplus.insert(pack);
}

bool Places::drop(uint64_t pack) {
    ReaderPtr closed;
    const std::lock_guard lock(mutex_);
    Folder* const place = place_of(pack);
    closed = take_out(pack);
    missing_.erase(pack);
    if (!place || place == &home) return true;
    contents_[place].surplus.insert(pack);
    return false;
}

// If the pack's place was lost meanwhile, the file stays for the next listing.
std::map<uint64_t, Folder*> Places::take_surplus(Folder& folder) {
    const std::lock_guard lock(mutex_);
    std::map<uint64_t, Folder*> packs;
    std::erase_if(contents_[&folder].surplus, [&](uint64_t pack) {
        if (missing_.contains(pack) && !place_of(pack)) return false;
        packs[pack] = place_of(pack);
        return true;
    });
    return packs;
}

void Places::miss(uint64_t pack, uint64_t bytes) {
    const std::lock_guard lock(mutex_);
    missing_[pack] = bytes;
}

void Places::lose(Folder& folder, const std::vector<uint64_t>& packs) {
    bool has_lost = false;
    for (const uint64_t pack : packs) {
        ReaderPtr closed;
        const std::lock_guard lock(mutex_);
        if (place_of(pack) != &folder) continue;
        missing_.try_emplace(pack, contents_[&folder].sizes[pack]);
        closed = take_out(pack);
        has_lost = true;
    }
    if (has_lost) ++losses_;
}

bool Places::is_missing(const Extent& extent) {
    const std::lock_guard lock(mutex_);
    if (!missing_.contains(extent.pack)) return extent.pack == kNoPack;
    Folder* const place = place_of(extent.pack);
    return !place || extent.end() > contents_[place].sizes[extent.pack];
}

std::vector<uint64_t> Places::missing(size_t count_max) {
    const std::lock_guard lock(mutex_);
    return first_packs(missing_, count_max);
}

}  // namespace asterias::engine::packs
