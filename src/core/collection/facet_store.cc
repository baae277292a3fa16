#include "core/collection/facet_store.h"

#include "base/check.h"

namespace asterias::kv {
namespace {

constexpr uint64_t kWorkOfFacetWrite = 256;

}  // namespace

FacetStore::FacetStore(Run& run) : run_(run), collection_(std::in_place, run, 0, Type::Internal) {
    CHECK(!collection_->is_other_type(), "nothing else is stored at the key of a facet");
    if (collection_->is_spread()) prefix_ = collection_->prefix(Space::Elements);
}

Bytes FacetStore::stored_head() const {
    wire::Reader content = collection_->content();
    return content.raw(content.remaining());
}

void FacetStore::store_head(const Bytes& head) {
    make();
    collection_->store(head.view());
}

void FacetStore::make() {
    if (exists()) return;
    if (collection_->is_spread())
        collection_.emplace(
            Collection::replacing(run_, 0, Type::Internal, Collection::Deadline::Dropped));
    collection_->spread();
    prefix_ = collection_->prefix(Space::Elements);
}

std::optional<Bytes> FacetStore::get(std::string_view key) {
    if (!exists()) return std::nullopt;
    return run_.elements.get(element_key(prefix_, key));
}

std::optional<Bytes> FacetStore::get_bytes(std::string_view key, ByteRange part) {
    if (!exists()) return std::nullopt;
    return run_.elements.get_bytes(element_key(prefix_, key), part);
}

std::vector<Pair> FacetStore::range(std::string_view from, std::string_view to, size_t limit,
                                    Direction direction) {
    if (!exists() || from >= to || limit == 0) return {};
    auto found =
        run_.elements.range(element_key(prefix_, from), element_key(prefix_, to), limit, direction);
    for (Pair& pair : found)
        pair.key = pair.key.suffix(prefix_.size());
    return found;
}

std::vector<Pair> FacetStore::with_prefix(std::string_view prefix, size_t limit,
                                          std::string_view from) {
    const Bytes end = after_prefix(Bytes::copy(prefix));
    return range(std::max(prefix, from), end.view(), limit);
}

Page<Pair> FacetStore::page_from(std::string_view prefix, std::string_view from, size_t count) {
    Page<Pair> page{with_prefix(prefix, count + 1, from)};
    page.has_more = page.items.size() > count;
    if (page.has_more) page.items.pop_back();
    return page;
}

void FacetStore::put(std::string_view key, Bytes value) {
    make();
    expect(kWorkOfFacetWrite);
    ++writes_;
    written_bytes_ += key.size() + value.size();
    run_.elements.put(element_key(prefix_, key), std::move(value));
}

void FacetStore::remove(std::string_view key) {
    if (!exists()) return;
    expect(kWorkOfFacetWrite);
    ++writes_;
    run_.elements.remove(element_key(prefix_, key));
}

void FacetStore::remove_range(std::string_view from, std::string_view to) {
    if (!exists()) return;
    ++writes_;
    run_.elements.remove_range(element_key(prefix_, from), element_key(prefix_, to));
}

}  // namespace asterias::kv
