#include "core/stream/lineage.h"

#include <algorithm>

#include "core/stream/limits.def"

namespace asterias::stream {

uint64_t Lineage::count_of(uint64_t author) const {
    const auto found = std::ranges::find(stamps, author, &Stamp::author);
    return found == stamps.end() ? 0 : found->count;
}

bool Lineage::has(const Lineage& other) const {
    return std::ranges::all_of(other.stamps, [this](const Stamp& stamp) { return has(stamp); });
}

bool Lineage::is_full() const { return stamps.size() >= kAuthorsMax; }

void Lineage::add(Stamp stamp) {
    if (has(stamp)) return;
    std::erase_if(stamps, [&stamp](const Stamp& old) { return old.author == stamp.author; });
    if (is_full()) stamps.erase(stamps.begin());
    stamps.push_back(stamp);
}

}  // namespace asterias::stream
