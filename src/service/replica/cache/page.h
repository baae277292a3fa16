// service/replica/cache/page.h: the pairs of a short range of engine keys, in order, in memory.
//
// The pairs lie in a text, in the order in which they came, and a table of slots sorts them. So a
// write appends one pair and moves some slots, and copies the page only when the text is full.
//
// 1. Bytes of the text that a slice can see never change.
// 2. A copy of a page shares the text and the slots, and neither page changes while they are
//    shared. So a copy is cheap, and another thread may read it.
// Threading: one owner at a time.
#pragma once

#include <string>
#include <vector>

#include "base/bytes.h"

namespace asterias::replica {

class Page {
public:
    static constexpr size_t kLargeBytes = 1024;  // a longer value has a page of its own
    static constexpr size_t kBytesMax = 4096;    // of the pairs before the last one, in a new page

    // The ascending pairs of which pages are being made.
    struct Draft {
        std::string text;
        std::vector<uint32_t> ends;                   // of keys and values, in turn
        std::vector<std::pair<size_t, Bytes>> large;  // by the number of the pair

        void add(std::string_view key, const Bytes& value);
        void add(const Page& page, size_t from, size_t to);
        size_t size() const { return ends.size() / 2; }
        uint32_t offset(size_t pair) const { return pair ? ends[2 * pair - 1] : 0; }
        std::string_view key(size_t pair) const {
            return {text.data() + offset(pair), ends[2 * pair] - offset(pair)};
        }
        void clear();
    };
    struct Shape {
        size_t begin = 0, end = 0;  // the pairs of the draft that the page takes
        std::string_view from, to;  // the range of the page
        Bytes large{};              // the value of its only pair, if that is large
        bool grows = false;         // the page gets room for further pairs
    };

    Page() = default;
    Page(const Draft& draft, Shape shape);

    size_t size() const { return size_; }
    std::string_view key(size_t i) const { return key_at(slots()[i]); }
    Bytes shared_key(size_t i) const { return text_.slice(slots()[i].at, slots()[i].key_bytes); }
    Bytes value(size_t i) const;
    // Requires: `wanted` lies in the range of the page, or is its end.
    size_t lower_bound(std::string_view wanted, size_t from = 0) const;

    // Writes a pair, or deletes it if the value is empty. Returns false, and changes nothing, if
    // that takes a new page. Requires: the key lies in the range of the page.
    bool change(std::string_view key, std::string_view value);

    bool has_large() const { return !large_.empty(); }
    size_t pair_bytes() const { return pair_bytes_; }  // without a large value
    // The size of its buffers, which change() does not change.
    size_t memory_bytes() const { return text_.size() + slots_.size() + large_.size(); }

private:
    struct Slot {
        uint32_t head;  // the first bytes of the key behind common_bytes_, as a number
        uint32_t key_bytes;
        uint16_t at, value_bytes;
    };

    const Slot* slots() const { return reinterpret_cast<const Slot*>(slots_.data()); }
    std::string_view key_at(const Slot& slot) const {
        return {text_.view().data() + slot.at, slot.key_bytes};
    }
    uint32_t head_of(std::string_view key) const;

    Bytes text_, slots_;  // both with their unused room
    Bytes large_;
    uint32_t size_ = 0, pair_bytes_ = 0;
    uint32_t filled_bytes_ = 0;  // of the text, with the pairs that were replaced or deleted
    uint32_t common_bytes_ = 0;  // with which all keys of the range begin
};

}  // namespace asterias::replica
