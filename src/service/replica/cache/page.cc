#include "service/replica/cache/page.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <span>

#include "base/check.h"

namespace asterias::replica {
namespace {

constexpr size_t kDraftBytesKept = 64 * 1024;

Bytes unfilled(size_t bytes) {
    BytesBuilder out(bytes);
    out.extend(bytes);
    return out.take();
}

// The caller makes sure that no other owner can see the bytes that it writes.
uint8_t* writable(const Bytes& bytes) { return const_cast<uint8_t*>(bytes.data()); }

}  // namespace

void Page::Draft::add(std::string_view key, const Bytes& value) {
    if (value.size() > kLargeBytes) large.emplace_back(size(), value.compact());
    text.append(key);
    ends.push_back(static_cast<uint32_t>(text.size()));
    if (value.size() <= kLargeBytes) text.append(value.view());
    ends.push_back(static_cast<uint32_t>(text.size()));
}

void Page::Draft::add(const Page& page, size_t from, size_t to) {
    if (from == to) return;
    if (page.has_large()) return add(page.key(0), page.large_);
    const std::span<const Slot> slots(page.slots() + from, to - from);
    size_t at = text.size(), part = ends.size(), bytes = 0;
    for (const Slot& slot : slots)
        bytes += slot.key_bytes + slot.value_bytes;
    text.resize(at + bytes);
    ends.resize(part + 2 * slots.size());
    for (const Slot& slot : slots) {
        std::memcpy(&text[at], page.text_.data() + slot.at, slot.key_bytes + slot.value_bytes);
        at += slot.key_bytes;
        ends[part++] = static_cast<uint32_t>(at);
        at += slot.value_bytes;
        ends[part++] = static_cast<uint32_t>(at);
    }
}

void Page::Draft::clear() {
    const bool is_long = text.size() > kDraftBytesKept;
    text.clear();
    ends.clear();
    large.clear();
    if (!is_long) return;
    text.shrink_to_fit();
    ends.shrink_to_fit();
}

Page::Page(const Draft& draft, Shape shape)
    : large_(std::move(shape.large)), size_(static_cast<uint32_t>(shape.end - shape.begin)) {
    if (size_ == 0) return;
    const uint32_t first = draft.offset(shape.begin);
    CHECK(draft.offset(shape.end - 1) - first <= kBytesMax, "a slot can say where each pair is");
    filled_bytes_ = pair_bytes_ = draft.offset(shape.end) - first;
    common_bytes_ =
        static_cast<uint32_t>(std::ranges::mismatch(shape.from, shape.to).in1 - shape.from.begin());
    const bool has_room = shape.grows && size_ > 1 && pair_bytes_ <= kBytesMax;
    text_ = unfilled(pair_bytes_ + (has_room ? pair_bytes_ / 2 : 0));
    slots_ = unfilled((size_ + (has_room ? size_ / 2 + 1 : 0)) * sizeof(Slot));
    std::memcpy(writable(text_), draft.text.data() + first, pair_bytes_);
    auto* slot = reinterpret_cast<Slot*>(writable(slots_));
    for (size_t i = shape.begin; i < shape.end; ++i) {
        const std::string_view key = draft.key(i);
        *slot++ = {head_of(key), static_cast<uint32_t>(key.size()),
                   static_cast<uint16_t>(draft.offset(i) - first),
                   static_cast<uint16_t>(draft.ends[2 * i + 1] - draft.ends[2 * i])};
    }
}

// Zeros complete a short key. So a smaller head means a smaller key, and equal heads mean nothing.
uint32_t Page::head_of(std::string_view key) const {
    uint32_t head = 0;
    if (key.size() >= common_bytes_ + sizeof head)
        std::memcpy(&head, key.data() + common_bytes_, sizeof head);
    else if (key.size() > common_bytes_)
        std::memcpy(&head, key.data() + common_bytes_, key.size() - common_bytes_);
    return std::byteswap(head);
}

Bytes Page::value(size_t i) const {
    if (has_large()) return large_;
    const Slot& slot = slots()[i];
    return text_.slice(slot.at + slot.key_bytes, slot.value_bytes);
}

size_t Page::lower_bound(std::string_view wanted, size_t from) const {
    const uint32_t head = head_of(wanted);
    for (size_t end = size_; from < end;) {
        const size_t middle = (from + end) / 2;
        const Slot& slot = slots()[middle];
        if (slot.head != head ? slot.head < head : key_at(slot) < wanted)
            from = middle + 1;
        else
            end = middle;
    }
    return from;
}

// All pages that have this text have these slots, too. So the only owner of the slots also owns the
// unused room of the text.
bool Page::change(std::string_view key, std::string_view value) {
    if (!slots_.unique() || has_large() || value.size() > kLargeBytes) return false;
    const size_t i = lower_bound(key);
    Slot* const slot = reinterpret_cast<Slot*>(writable(slots_)) + i;
    const uint32_t head = head_of(key);
    const bool is_there = i < size_ && slot->head == head && key_at(*slot) == key;
    const uint32_t old_bytes = is_there ? slot->key_bytes + slot->value_bytes : 0;
    if (value.empty()) {
        if (!is_there) return true;
        --size_;
        pair_bytes_ -= old_bytes;
        std::memmove(slot, slot + 1, (size_ - i) * sizeof(Slot));
        return true;
    }
    if (is_there && slot->value_bytes == value.size() && text_.unique()) {
        std::memcpy(writable(text_) + slot->at + slot->key_bytes, value.data(), value.size());
        return true;
    }
    const size_t bytes = key.size() + value.size();
    if (filled_bytes_ + bytes > text_.size()) return false;
    if (!is_there) {
        if ((size_ + 1) * sizeof(Slot) > slots_.size()) return false;
        std::memmove(slot + 1, slot, (size_ - i) * sizeof(Slot));
        ++size_;
    }
    std::memcpy(writable(text_) + filled_bytes_, key.data(), key.size());
    std::memcpy(writable(text_) + filled_bytes_ + key.size(), value.data(), value.size());
    // Only a text of at most one and a half times kBytesMax has room.
    *slot = {head, static_cast<uint32_t>(key.size()), static_cast<uint16_t>(filled_bytes_),
             static_cast<uint16_t>(value.size())};
    filled_bytes_ += static_cast<uint32_t>(bytes);
    pair_bytes_ += static_cast<uint32_t>(bytes) - old_bytes;
    return true;
}

}  // namespace asterias::replica
