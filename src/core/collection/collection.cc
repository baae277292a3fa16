#include "core/collection/collection.h"

#include "base/check.h"

namespace asterias::kv {

Collection::Collection(Run& run, size_t key, Type type) : run_(run), key_(key), type_(type) {
    const Record* record = run.live(key);
    if (!record) return;
    exists_ = true;
    expiry_ms_ = record->expiry_ms;
    other_type_ = record->type != type;
    if (other_type_ || record->value.empty()) return;
    fields_due_ms_ = record->fields_due_ms;
    id_ = record->value.slice(1, spread_id(*record).size());
    content_ = record->value.suffix(id_.empty() ? 1 : kCollectionHeadBytes);
}

Collection Collection::replacing(Run& run, size_t key, Type type, Deadline deadline) {
    Collection fresh(run, key, type);
    fresh.other_type_ = false;
    fresh.fields_due_ms_ = 0;
    fresh.id_ = {};
    fresh.content_ = {};
    if (deadline == Deadline::Dropped) fresh.expiry_ms_ = 0;
    return fresh;
}

Bytes Collection::key(Space space, std::string_view own, std::string_view more) const {
    const size_t bytes = kDataPrefixBytes + id_.size() + own.size() + more.size();
    BytesBuilder out(bytes);
    char* at = reinterpret_cast<char*>(out.extend(bytes));
    std::memcpy(at, run_.keys[key_].data(), kDataPrefixBytes);
    at[0] = static_cast<char>(space);
    at = std::copy_n(id_.view().data(), id_.size(), at + kDataPrefixBytes);
    at = std::copy_n(own.data(), own.size(), at);
    std::copy_n(more.data(), more.size(), at);
    return out.take();
}

void Collection::spread() {
    CHECK(id_.empty(), "a collection is spread once");
    id_ = run_.new_collection_id();
    elements().put(prefix(Space::Elements), root_of(run_.keys[key_]));
}

void Collection::store(std::string_view content, std::string_view more, std::string_view last) {
    const auto form = static_cast<char>(is_spread() ? Form::Spread : Form::Inline);
    run_.put(run_.keys[key_],
             {.type = type_, .expiry_ms = expiry_ms_, .fields_due_ms = fields_due_ms_},
             {{&form, 1}, id_.view(), content, more, last});
}

void Collection::remove() {
    if (exists_) run_.remove(key_);
}

}  // namespace asterias::kv
