#include "facet/consumer/store.h"

#include "base/check.h"

namespace asterias::consumer {
namespace {

// A command with many writes leaves the event loop, like one with many reads.
constexpr uint64_t kWorkOfWrite = 256;

}  // namespace

Store::Store(kv::Run& evaluation)
    : evaluation_(evaluation), collection_(evaluation, 0, kv::Type::Internal) {
    CHECK(!collection_.is_other_type(), "nothing else is stored at the key of the consumers");
    if (!collection_.is_spread()) return;
    prefix_ = collection_.prefix(kv::Space::Elements);
    wire::Reader content = collection_.content();
    stored_head_ = head = members::decode<Head>(content.raw(content.remaining())).value();
}

void Store::finish() {
    if (!is_changed_ && head == stored_head_) return;
    if (!collection_.is_spread()) collection_.spread();
    collection_.store(members::encode(head).view());
}

std::optional<Bytes> Store::get(std::string_view key) {
    if (prefix_.empty()) return std::nullopt;
    return evaluation_.elements.get(kv::element_key(prefix_, key));
}

std::vector<kv::Pair> Store::scan(std::string_view prefix, std::string_view from, size_t limit) {
    if (prefix_.empty() || limit == 0) return {};
    const Bytes begin = kv::element_key(prefix_, std::max(prefix, from));
    const Bytes end = kv::after_prefix(kv::element_key(prefix_, prefix));
    if (end <= begin) return {};
    auto found = evaluation_.elements.range(begin, end, limit, kv::Direction::Up);
    for (kv::Pair& pair : found)
        pair.key = pair.key.suffix(prefix_.size());
    return found;
}

void Store::put(std::string_view key, Bytes value) {
    if (prefix_.empty()) {
        collection_.spread();
        prefix_ = collection_.prefix(kv::Space::Elements);
    }
    is_changed_ = true;
    evaluation_.elements.expect(kWorkOfWrite);
    evaluation_.elements.put(kv::element_key(prefix_, key), std::move(value));
}

void Store::remove(std::string_view key) {
    if (prefix_.empty()) return;
    is_changed_ = true;
    evaluation_.elements.expect(kWorkOfWrite);
    evaluation_.elements.remove(kv::element_key(prefix_, key));
}

void Store::remove_all(std::string_view prefix, uint64_t count) {
    if (count < kv::kCutLeast) {
        for (const kv::Pair& pair : scan(prefix, {}, count))
            remove(pair.key.view());
        return;
    }
    is_changed_ = true;
    const Bytes from = kv::element_key(prefix_, prefix);
    evaluation_.elements.remove_range(from, kv::after_prefix(from));
}

}  // namespace asterias::consumer
