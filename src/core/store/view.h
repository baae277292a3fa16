// core/store/view.h: what a command sees of its group's state, beside the records of its keys: the
// elements of collections, each a record of its own, and keys that it does not name. A view is one
// moment of the state. A Layer adds the changes of a command that is being evaluated.
// Threading: one owner at a time.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

#include "base/byte_range.h"
#include "base/bytes.h"

namespace asterias::kv {

struct Write;

enum class Direction : uint8_t { Up, Down };

struct Pair {
    Bytes key, value;
    bool operator==(const Pair&) const = default;
};

// A view throws this when it cannot answer at once. Evaluation has no side effects, so its caller
// evaluates the command again, with a view that may wait.
struct MustWait {
    bool is_long = false;  // because of the amount of work, and not because of a file
};

class View {
public:
    virtual ~View() = default;
    // The value at an engine key; nullopt if there is none.
    virtual std::optional<Bytes> get(const Bytes& key) = 0;
    // Returns a part of that value, and may read only that part from the disk.
    virtual std::optional<Bytes> get_bytes(const Bytes& key, ByteRange part);
    // Pairs with from <= key < to, at most `limit`: the first ones, ascending, or the last ones,
    // descending.
    virtual std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                                    Direction direction) = 0;
    // So many bytes are about to be read, or something else takes as long. A view that would give
    // up half-way may do so now.
    virtual void expect(uint64_t /*bytes*/) {}
    // False if the key belongs to another keyspace.
    virtual bool serves(std::string_view /*user_key*/) { return true; }
};

// The first key behind `key`.
Bytes next_key(const Bytes& key);

// What `changes`, a map ordered by key, make of the pairs that `under(from, to, limit)` finds.
// `value_of` gives the value of a change, empty if the key was deleted.
template <typename Changes, typename ValueOf, typename Under>
std::vector<Pair> merged_range(const Changes& changes, ValueOf value_of, Bytes from, Bytes to,
                               size_t limit, Direction direction, Under under) {
    const bool up = direction == Direction::Up;
    const auto begin = changes.lower_bound(from);
    if (begin == changes.end() || begin->first >= to) return under(from, to, limit);
    const auto end = changes.lower_bound(to);
    const auto before = [up](const Bytes& a, const Bytes& b) { return up ? a < b : b < a; };
    std::vector<Pair> merged;
    auto next_up = begin;
    auto next_down = std::make_reverse_iterator(end);
    const auto next_change = [&]() -> const typename Changes::value_type* {
        if (up) return next_up == end ? nullptr : &*next_up;
        return next_down == std::make_reverse_iterator(begin) ? nullptr : &*next_down;
    };
    const auto take_change = [&] {
        const auto& change = *next_change();
        if (const Bytes& value = value_of(change.second); !value.empty())
            merged.push_back({change.first, value});
        up ? void(++next_up) : void(++next_down);
    };
    for (size_t wanted = limit; merged.size() < limit; wanted *= 2) {
        std::vector<Pair> found = under(from, to, wanted);
        const bool more = found.size() >= wanted;
        for (auto& pair : found) {
            while (next_change() && before(next_change()->first, pair.key) && merged.size() < limit)
                take_change();
            if (merged.size() >= limit) return merged;
            if (next_change() && next_change()->first == pair.key)
                take_change();
            else
                merged.push_back(pair);
        }
        if (!more) break;
        up ? from = next_key(found.back().key) : to = found.back().key;
    }
    while (next_change() && merged.size() < limit)
        take_change();
    return merged;
}

// Changes over another view, which outlives it.
class Layer final : public View {
public:
    explicit Layer(View& under) : under_(under) {}

    std::optional<Bytes> get(const Bytes& key) override;
    std::optional<Bytes> get_bytes(const Bytes& key, ByteRange part) override;
    std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                            Direction direction) override;
    void expect(uint64_t bytes) override { under_.expect(bytes); }
    bool serves(std::string_view user_key) override { return under_.serves(user_key); }

    // `value` is not empty.
    void put(Bytes key, Bytes value);
    void remove(Bytes key);
    // Removes all keys with from <= key < to, by one write.
    void remove_range(Bytes from, Bytes to);
    void clear() {
        changes_.clear();
        removed_.clear();
    }
    size_t bytes() const;                                              // of its changes
    size_t size() const { return removed_.size() + changes_.size(); }  // as writes
    // Drops this layer's changes in [from, to); reads fall through to the base.
    void forget_range(const Bytes& from, const Bytes& to);
    // Adds its changes to those of the other layer, or to the writes, and forgets them.
    void move_to(Layer& other);
    void move_to(std::vector<Write>& writes);

private:
    std::vector<Pair> range_under(Bytes from, Bytes to, size_t limit, Direction direction);

    View& under_;
    std::map<Bytes, Bytes> changes_;  // an empty value: deleted
    // Ranges that were removed before the changes: the end of each by its beginning. None overlap.
    std::map<Bytes, Bytes> removed_;
};

// The state as a map, for tests and simulations.
class MapView final : public View {
public:
    explicit MapView(const std::map<Bytes, Bytes>& state) : state_(state) {}
    std::optional<Bytes> get(const Bytes& key) override;
    std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                            Direction direction) override;

private:
    const std::map<Bytes, Bytes>& state_;
};

}  // namespace asterias::kv
