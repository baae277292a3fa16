// service/replica/cache/pages.h: ranges of engine keys whose content is known completely, in
// memory.
//
// 1. A page has all pairs of its range. So a key that lies in a page and is not among its pairs is
//    absent, and a deleted key costs nothing.
// 2. The ranges of pages do not overlap. Nothing is known of the gaps between them.
// 3. A copy of a page is cheap, another thread may read it, and no write changes it (page.h).
// Threading: one owner at a time.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/store/evaluation.h"
#include "port/engine.h"
#include "port/key_head.h"
#include "service/replica/cache/page.h"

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
    struct Sought {
        explicit Sought(std::string_view text) : head(text), key(text) {}
        std::string_view view() const { return key; }
        port::KeyHead head;
        std::string_view key;
    };
    struct Beginning {
        explicit Beginning(Bytes text) : head(text.view()), key(std::move(text)) {}
        std::string_view view() const { return key.view(); }
        port::KeyHead head;
        Bytes key;
    };
    struct Less {
        using is_transparent = void;  // NOLINT(readability-identifier-naming)
        bool operator()(const auto& a, const auto& b) const {
            return a.head.precedes(b.head, [&] { return a.view() < b.view(); });
        }
    };
    struct Range {
        Bytes to;
        Page page{};
        LogIndex index{};
        bool used = true;
    };
    using Map = std::map<Beginning, Range, Less>;

    static size_t bytes_of(const Map::value_type& entry);
    // The page that has the key, or else the end of the map.
    Map::iterator page_of(std::string_view key);
    // The page that has the key, or else the next one.
    Map::iterator at_or_behind(std::string_view key);
    bool read_up(Reading& reading);
    bool read_down(Reading& reading);
    Map::iterator insert(Map::iterator before, Bytes from, Range range);
    Map::iterator erase(Map::iterator page);
    // Gives the range of the page the content of the draft, in as many pages as that takes. The
    // page that has the key `written` gets room for further writes.
    void store(Map::iterator page, LogIndex index, std::string_view written = {});
    // Requires: the writes are at least one, ascend, and lie in the range of the page.
    void rewrite(Map::iterator page, std::span<const kv::Write> writes, LogIndex index);
    void join_neighbours(Map::iterator page);
    bool join(Map::iterator left, Map::iterator right);
    // Returns the first page that begins at the key or behind it.
    Map::iterator split_at(const Bytes& key);

    Map pages_;
    Page::Draft draft_;
    size_t bytes_ = 0;
    Bytes hand_;
    LogIndex evicted_;
};

}  // namespace asterias::replica
