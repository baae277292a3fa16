#include "service/replica/cache/pages.h"

#include <algorithm>
#include <cstring>

namespace asterias::replica {
namespace {

// Each write copies a page, and each page costs a node of the map.
constexpr size_t kPageBytesMax = 4096, kPageBytesUsual = 3072, kPageBytesSmall = 1024;
constexpr size_t kLargeBytes = 1024;   // a longer value has a page of its own
constexpr size_t kPageOverhead = 256;  // the node, and the heads of three buffers
constexpr size_t kDraftBytesKept = 64 * 1024;

}  // namespace

// --- a page --------------------------------------------------------------------------------------

uint32_t Pages::Page::offset(size_t part) const {
    uint32_t end = 0;
    if (part) std::memcpy(&end, text.data() + (part - 1) * sizeof end, sizeof end);
    return 2 * size * uint32_t{sizeof end} + end;
}

std::string_view Pages::Page::key(size_t i) const {
    const uint32_t from = offset(2 * i);
    return {text.view().data() + from, offset(2 * i + 1) - from};
}

Bytes Pages::Page::part(size_t part) const {
    const uint32_t from = offset(part);
    return text.slice(from, offset(part + 1) - from);
}

size_t Pages::Page::lower_bound(std::string_view wanted, size_t from) const {
    for (size_t end = size; from < end;) {
        const size_t middle = (from + end) / 2;
        if (key(middle) < wanted)
            from = middle + 1;
        else
            end = middle;
    }
    return from;
}

void Pages::Draft::add(std::string_view key, const Bytes& value) {
    if (value.size() > kLargeBytes) large.emplace_back(size(), value.compact());
    text.append(key);
    ends.push_back(static_cast<uint32_t>(text.size()));
    if (value.size() <= kLargeBytes) text.append(value.view());
    ends.push_back(static_cast<uint32_t>(text.size()));
}

void Pages::Draft::add(const Page& page, size_t from, size_t to) {
    if (from == to) return;
    if (!page.large.empty()) return add(page.key(0), page.large);
    const uint32_t begin = page.offset(2 * from);
    const uint32_t shift = static_cast<uint32_t>(text.size()) - (begin - page.offset(0));
    text.append(page.text.view().substr(begin, page.offset(2 * to) - begin));
    const size_t old = ends.size(), parts = 2 * (to - from);
    ends.resize(old + parts);
    std::memcpy(&ends[old], page.text.data() + 2 * from * sizeof shift, parts * sizeof shift);
    for (uint32_t& end : std::span(ends).subspan(old))
        end += shift;
}

Bytes Pages::Draft::text_of(size_t from, size_t to) const {
    if (from == to) return {};
    const uint32_t begin = offset(from), bytes = offset(to) - begin;
    const size_t parts = 2 * (to - from);
    BytesBuilder out(parts * sizeof begin + bytes);
    uint8_t* table = out.extend(parts * sizeof begin);
    const uint32_t* first = &ends[2 * from];
    for (size_t i = 0; i < parts; ++i) {
        const uint32_t end = first[i] - begin;
        std::memcpy(table + i * sizeof end, &end, sizeof end);
    }
    out.append(text.data() + begin, bytes);
    return out.take();
}

// --- reading -------------------------------------------------------------------------------------

Pages::Map::iterator Pages::at_or_behind(std::string_view key) {
    const auto behind = pages_.upper_bound(key);
    if (behind == pages_.begin()) return behind;
    const auto before = std::prev(behind);
    return key < before->second.to.view() ? before : behind;
}

std::optional<Known> Pages::find(std::string_view key) {
    const auto it = at_or_behind(key);
    if (it == pages_.end() || key < it->first.view()) return std::nullopt;
    Page& page = it->second;
    page.used = true;
    const size_t i = page.lower_bound(key);
    return Known{page.index, i < page.size && page.key(i) == key ? page.value(i) : Bytes()};
}

bool Pages::read(Reading& reading) {
    constexpr size_t kReservedMost = 512;
    if (reading.from >= reading.to || reading.found.size() >= reading.limit) return true;
    reading.found.reserve(reading.limit <= kReservedMost ? reading.limit : 0);
    return reading.direction == kv::Direction::Up ? read_up(reading) : read_down(reading);
}

bool Pages::read_up(Reading& r) {
    for (auto it = at_or_behind(r.from.view()); it != pages_.end() && it->first <= r.from; ++it) {
        Page& page = it->second;
        page.used = true;
        r.newest = std::max(r.newest, page.index);
        const size_t end = r.to < page.to ? page.lower_bound(r.to.view()) : page.size;
        for (size_t i = page.lower_bound(r.from.view()); i < end; ++i) {
            if (r.found.size() == r.limit) {
                r.from = page.part(2 * i);
                return true;
            }
            const kv::Pair& pair = r.found.emplace_back(page.part(2 * i), page.value(i));
            r.bytes += pair.key.size() + pair.value.size();
        }
        r.from = page.to;
        if (r.from >= r.to || r.found.size() == r.limit) return true;
    }
    return false;
}

bool Pages::read_down(Reading& r) {
    for (auto it = pages_.lower_bound(r.to); it != pages_.begin() && (--it)->second.to >= r.to;) {
        Page& page = it->second;
        page.used = true;
        r.newest = std::max(r.newest, page.index);
        const size_t begin = it->first < r.from ? page.lower_bound(r.from.view()) : 0;
        for (size_t i = page.lower_bound(r.to.view()); i-- > begin;) {
            const kv::Pair& pair = r.found.emplace_back(page.part(2 * i), page.value(i));
            r.bytes += pair.key.size() + pair.value.size();
            if (r.found.size() < r.limit) continue;
            r.to = pair.key;
            return true;
        }
        r.to = it->first;
        if (r.from >= r.to) return true;
    }
    return false;
}

// --- the shape of the map ------------------------------------------------------------------------

size_t Pages::bytes_of(const Map::value_type& entry) {
    const auto& [from, page] = entry;
    const size_t content = page.text.size() + page.large.size();
    // The allocator rounds up, by an eighth on average.
    return kPageOverhead + from.size() + page.to.size() + content + content / 8;
}

Pages::Map::iterator Pages::insert(Map::iterator before, Bytes from, Page page) {
    const auto it = pages_.emplace_hint(before, std::move(from), std::move(page));
    bytes_ += bytes_of(*it);
    return it;
}

Pages::Map::iterator Pages::erase(Map::iterator page) {
    bytes_ -= bytes_of(*page);
    return pages_.erase(page);
}

void Pages::store(Map::iterator it, LogIndex index) {
    const size_t count = draft_.size(), all = draft_.text.size();
    const size_t goal = all <= kPageBytesMax ? SIZE_MAX : all / (all / kPageBytesUsual + 1);
    bytes_ -= bytes_of(*it);
    Bytes to = std::move(it->second.to);
    auto large = draft_.large.begin();
    for (size_t begin = 0, end = 0;; begin = end) {
        const size_t next_large = large == draft_.large.end() ? count : large->first;
        Page& page = it->second;
        page = {.to = {}, .index = index};
        if (begin == next_large && begin < count) {
            page.large = std::move((large++)->second);
            ++end;
        } else if (goal == SIZE_MAX) {
            end = next_large;
        } else {
            while (end < next_large && draft_.offset(end) - draft_.offset(begin) < goal)
                ++end;
        }
        page.size = static_cast<uint32_t>(end - begin);
        page.text = draft_.text_of(begin, end);
        if (end == count) break;
        const uint32_t next = draft_.offset(end);
        page.to = Bytes::copy({draft_.text.data() + next, draft_.ends[2 * end] - next});
        bytes_ += bytes_of(*it);
        it = pages_.emplace_hint(std::next(it), page.to, Page{});
    }
    it->second.to = std::move(to);
    bytes_ += bytes_of(*it);
    draft_.text.clear();
    draft_.ends.clear();
    draft_.large.clear();
    if (all <= kDraftBytesKept) return;
    draft_.text.shrink_to_fit();
    draft_.ends.shrink_to_fit();
}

bool Pages::join(Map::iterator left, Map::iterator right) {
    const Page &a = left->second, &b = right->second;
    const size_t rows = a.text.size() + b.text.size();
    const bool fit = a.large.empty() && b.large.empty() && rows <= kPageBytesUsual;
    if (!(fit || a.size == 0 || b.size == 0) || a.to != right->first) return false;
    draft_.add(a, 0, a.size);
    draft_.add(b, 0, b.size);
    const LogIndex index = std::max(a.index, b.index);
    bytes_ += b.to.size() - a.to.size();
    left->second.to = b.to;
    erase(right);
    store(left, index);
    return true;
}

// So a read of a range meets few pages for what it finds, however much was deleted there.
void Pages::join_neighbours(Map::iterator it) {
    if (it->second.text.size() > kPageBytesSmall) return;
    if (const auto next = std::next(it); next != pages_.end()) join(it, next);
    if (it != pages_.begin()) join(std::prev(it), it);
}

Pages::Map::iterator Pages::split_at(const Bytes& key) {
    const auto it = at_or_behind(key.view());
    if (it == pages_.end() || key <= it->first) return it;
    const Page whole = it->second;
    const size_t middle = whole.lower_bound(key.view());
    const auto right = insert(std::next(it), Bytes::copy(key.view()), {whole.to});
    bytes_ += key.size() - whole.to.size();
    it->second.to = right->first;
    draft_.add(whole, 0, middle);
    store(it, whole.index);
    draft_.add(whole, middle, whole.size);
    store(right, whole.index);
    return right;
}

// --- writing -------------------------------------------------------------------------------------

bool Pages::put(std::span<const kv::Write> writes, LogIndex index) {
    bool at_edge = false;
    for (auto write = writes.begin(); write != writes.end();) {
        auto it = at_or_behind(write->key.view());
        if (it == pages_.end() || write->key < it->first)
            it = insert(it, write->key.compact(), {kv::next_key(write->key)});
        const Page& page = it->second;
        size_t taken = 0;
        for (; write != writes.end() && write->key < page.to; ++write) {
            const std::string_view key = write->key.view(), to = page.to.view();
            at_edge |= key == it->first.view() || key == to.substr(0, to.size() - 1);
            const size_t at = page.lower_bound(key, taken);
            draft_.add(page, taken, at);
            taken = at + (at < page.size && page.key(at) == key);
            if (!write->record.empty()) draft_.add(key, write->record);
        }
        draft_.add(page, taken, page.size);
        const bool shrinks = page.size == 0 || draft_.size() < page.size;
        store(it, index);
        if (shrinks) join_neighbours(it);
    }
    return at_edge;
}

void Pages::put_nothing(const Bytes& from, const Bytes& to, LogIndex index) {
    forget(from, to, SIZE_MAX);
    join_neighbours(insert(pages_.lower_bound(to), Bytes::copy(from.view()),
                           {.to = Bytes::copy(to.view()), .index = index}));
}

void Pages::forget(const Bytes& from, const Bytes& to, size_t most) {
    if (from >= to) return;
    split_at(to);
    for (auto it = split_at(from); most > 0 && it != pages_.end() && it->first < to; --most)
        it = erase(it);
}

void Pages::fill(const Bytes& from, const Bytes& to, std::span<const port::KeyValue> pairs) {
    auto pair = pairs.begin();
    for (Bytes at = from; at < to;) {
        auto it = at_or_behind(at.view());
        if (it != pages_.end() && it->first <= at) {
            at = it->second.to;
            continue;
        }
        Bytes end = it != pages_.end() && it->first < to ? it->first : to.compact();
        for (; pair != pairs.end() && pair->key < end; ++pair)
            if (pair->key >= at) draft_.add(pair->key.view(), pair->value);
        it = insert(it, at.compact(), {end});
        store(it, {});
        join_neighbours(it);
        at = std::move(end);
    }
}

void Pages::fill(const Pages& other, size_t most) {
    for (const auto& [from, page] : other.pages_) {
        if (most-- == 0) return;
        if (!kv::is_element(from.view())) continue;
        const auto it = at_or_behind(from.view());
        if (it == pages_.end() || page.to <= it->first) {
            join_neighbours(insert(it, from, page));
        } else if (from < it->first || it->second.to < page.to) {
            std::vector<port::KeyValue> pairs;
            pairs.reserve(page.size);
            for (size_t i = 0; i < page.size; ++i)
                pairs.push_back({page.part(2 * i), page.value(i)});
            fill(from, page.to, pairs);
        }
    }
}

void Pages::copy(std::string_view from, std::string_view to, size_t most, Pages& to_pages) const {
    auto it = pages_.upper_bound(from);
    if (it != pages_.begin() && from < std::prev(it)->second.to.view()) --it;
    auto before = to_pages.pages_.lower_bound(from);
    for (; most > 0 && it != pages_.end() && it->first.view() < to; ++it, --most) {
        const size_t size = to_pages.pages_.size();
        before = std::next(to_pages.pages_.emplace_hint(before, *it));
        if (to_pages.pages_.size() > size) to_pages.bytes_ += bytes_of(*it);
    }
}

bool Pages::evict(LogIndex written, bool spare, size_t& steps) {
    auto it = pages_.lower_bound(hand_);
    for (; steps > 0 && it != pages_.end(); --steps) {
        if ((std::exchange(it->second.used, false) && spare) || it->second.index > written) {
            ++it;
            continue;
        }
        evicted_ = std::max(evicted_, it->second.index);
        it = erase(it);
    }
    hand_ = it == pages_.end() ? Bytes() : it->first;
    return it == pages_.end();
}

}  // namespace asterias::replica
