#include "tool/archive/chunker.h"

#include "base/hash.h"

namespace asterias::archive {
namespace {
// A chunk has kLeast + kUsualMore bytes on average.
constexpr size_t kLeast = 64 * 1024, kUsualMore = 448 * 1024, kMost = 2 * 1024 * 1024;
}  // namespace

bool Chunker::add(const kv::Item& item) {
    const size_t before = content_.size();
    kv::encode(content_, item);
    ++items_;
    uint64_t hash = stable_hash(item.key.view());
    if (item.space == kv::Space::Data)
        key_hash_ = hash;
    else if (item.space != kv::Space::Requests)
        hash += key_hash_;
    const size_t size = content_.size();
    return size >= kMost || (size >= kLeast && hash % kUsualMore < size - before);
}

Bytes Chunker::take() {
    items_ = 0;
    return content_.take();
}

}  // namespace asterias::archive
