#include "facet/topic/store.h"

#include "base/check.h"

namespace asterias::topic {
namespace {

// A command with many writes leaves the event loop, like one with many reads.
constexpr uint64_t kWorkOfWrite = 256;

}  // namespace

Store::Store(kv::Run& run) : run_(run), collection_(run, 0, kv::Type::Internal) {
    CHECK(!collection_.is_other_type(), "nothing else is stored at the key of the topics");
    if (!collection_.is_spread()) return;
    prefix_ = collection_.prefix(kv::Space::Elements);
    wire::Reader content = collection_.content();
    head = members::decode<ListHead>(content.raw(content.remaining())).value();
}

void Store::finish() {
    if (is_changed_) collection_.store(members::encode(head).view());
}

std::optional<Bytes> Store::get(std::string_view key) {
    if (prefix_.empty()) return std::nullopt;
    return run_.elements.get(kv::element_key(prefix_, key));
}

std::vector<kv::Pair> Store::range(std::string_view from, std::string_view to, size_t limit) {
    if (prefix_.empty() || from >= to || limit == 0) return {};
    auto found = run_.elements.range(kv::element_key(prefix_, from), kv::element_key(prefix_, to),
                                     limit, kv::Direction::Up);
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
    expect(kWorkOfWrite);
    run_.elements.put(kv::element_key(prefix_, key), std::move(value));
}

void Store::remove(std::string_view key) {
    if (prefix_.empty()) return;
    is_changed_ = true;
    expect(kWorkOfWrite);
    run_.elements.remove(kv::element_key(prefix_, key));
}

void Store::remove_range(std::string_view from, std::string_view to) {
    if (prefix_.empty()) return;
    is_changed_ = true;
    run_.elements.remove_range(kv::element_key(prefix_, from), kv::element_key(prefix_, to));
}

}  // namespace asterias::topic
