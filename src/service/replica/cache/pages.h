// service/replica/cache/pages.h: ranges of engine keys whose content is known completely, in
// memory.
//
// 1. A page has all pairs of its range. So a key that lies in a page and is not among its pairs is
//    absent, and a deleted key costs nothing.
// 2. The ranges of pages do not overlap. Nothing is known of the gaps between them.
// 3. The bytes of a page never change: a write makes new ones. So a copy of a page is cheap, and
//    another thread may read it.
// Threading: one owner at a time.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/store/evaluation.h"
#include "port/engine.h"

namespace asterias::replica {

// The cache's entry for a key.
struct Known {
    LogIndex index;  // no later entry wrote it; 0 if it was read from the engine
    Bytes value;     // empty if the key is absent
};

class Pages {
public:
    // A read of a range. read() moves the bounds past what it has found.
    struct Reading {
        Bytes from, to;
        size_t limit = 0;
        kv::Direction direction = kv::Direction::Up;
        std::vector<kv::Pair> found{};
        LogIndex newest{};   // the last entry that wrote one of the pages
        uint64_t bytes = 0;  // of the pairs that were found
    };

    std::optional<Known> find(std::string_view key);
    // False if the reading has stopped at a gap.
    bool read(Reading& reading);

    // Requires: the keys ascend, and no write is of a range. True if a key is the first or last
    // that its page covers, so that a gap may lie next to it.
    bool put(std::span<const kv::Write> writes, LogIndex index);
    void put_nothing(const Bytes& from, const Bytes& to, LogIndex index);
    // `pairs` ascend and are all that the engine has in that range. Only the gaps take them.
    void fill(const Bytes& from, const Bytes& to, std::span<const port::KeyValue> pairs);
    // Fills gaps with up to `most` pages of the other one.
    void fill(const Pages& other, size_t most);
    // Copies up to `most` pages that meet the range. Requires: `to_pages` has only such copies.
    void copy(std::string_view from, std::string_view to, size_t most, Pages& to_pages) const;
    // Leaves a gap in place of up to `most` pages of the range.
    void forget(const Bytes& from, const Bytes& to, size_t most);

    // Moves the hand of a clock by up to `steps` pages, and deletes those that no entry after
    // `written` has changed. If `spare` is set, a page that was used since the last lap stays.
    // True at the end of a lap.
    bool evict(LogIndex written, bool spare, size_t& steps);
    // The last entry that wrote a page which was evicted.
    LogIndex evicted() const { return evicted_; }

    size_t bytes() const { return bytes_; }
    bool empty() const { return pages_.empty(); }

private:
    struct Page {
        Bytes to;
        Bytes text{};   // where each key and each value ends, as u32; then the keys and values
        Bytes large{};  // the value of its only pair, which is not copied into the text
        LogIndex index{};
        uint32_t size = 0;
        bool used = true;

        uint32_t offset(size_t part) const;  // in the text; the parts are keys and values in turn
        std::string_view key(size_t i) const;
        Bytes part(size_t part) const;
        Bytes value(size_t i) const { return large.empty() ? part(2 * i + 1) : large; }
        size_t lower_bound(std::string_view key, size_t from = 0) const;
    };
    struct Less {
        using is_transparent = void;  // NOLINT(readability-identifier-naming)
        static std::string_view view(const Bytes& bytes) { return bytes.view(); }
        static std::string_view view(std::string_view text) { return text; }
        bool operator()(const auto& a, const auto& b) const { return view(a) < view(b); }
    };
    using Map = std::map<Bytes, Page, Less>;  // by the beginning of the range

    // The pairs of the pages that are being made.
    struct Draft {
        std::string text;
        std::vector<uint32_t> ends;
        std::vector<std::pair<size_t, Bytes>> large;  // by the number of the pair

        void add(std::string_view key, const Bytes& value);
        void add(const Page& page, size_t from, size_t to);
        size_t size() const { return ends.size() / 2; }
        uint32_t offset(size_t pair) const { return pair ? ends[2 * pair - 1] : 0; }
        Bytes text_of(size_t from, size_t to) const;
    };

    static size_t bytes_of(const Map::value_type& page);
    // The page that has the key, or else the next one.
    Map::iterator at_or_behind(std::string_view key);
    bool read_up(Reading& reading);
    bool read_down(Reading& reading);
    Map::iterator insert(Map::iterator before, Bytes from, Page page);
    Map::iterator erase(Map::iterator page);
    // Gives the range of the page the content of the draft, in as many pages as that takes.
    void store(Map::iterator page, LogIndex index);
    void join_neighbours(Map::iterator page);
    bool join(Map::iterator left, Map::iterator right);
    // Returns the first page that begins at the key or behind it.
    Map::iterator split_at(const Bytes& key);

    Map pages_;
    Draft draft_;
    size_t bytes_ = 0;
    Bytes hand_;
    LogIndex evicted_;
};

}  // namespace asterias::replica
