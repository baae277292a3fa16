// core/collection/rank_index.h: the elements of a collection that is not inline, in the order of
// their subkeys, for types whose commands ask for the first elements or for ranks: lists and sorted
// sets. A subkey is the part of an engine key that follows the prefix of the collection.
//
// A rank is found by counting the elements of one stretch; Counts knows how many lie before it.
// Queues and time series change only at their ends. So changes of the first and the last stretch
// are summed up in the record of the key, and reach the counts a few dozen at a time.
#pragma once

#include "core/collection/counts.h"

namespace asterias::kv {

class RankIndex {
public:
    // `in`: what write() wrote, or nothing if the index is empty. The elements lie in `space`.
    RankIndex(Collection& collection, Space space, wire::Reader& in);
    void write(wire::Writer& out) const;

    // No element in `space` has a subkey before `low`, or at or behind `high`.
    struct Bounds {
        Space space;
        Bytes low, high;
    };
    // Reads them from what write() wrote. Nothing, if the index has never had an element.
    static std::optional<Bounds> bounds_in(Space space, wire::Reader in);

    uint64_t size() const { return size_; }
    // No element is before low(), or at or behind high().
    std::string_view low() const { return low_; }
    std::string_view high() const { return high_; }
    // Requires: the index lacks `subkey`, and `value` is not empty.
    void insert(std::string_view subkey, Bytes value);
    void replace(std::string_view subkey, Bytes value);
    // Requires: the index has never had an element, and the new ones ascend.
    void fill(const std::vector<Pair>& elements);
    // Requires: the index has `subkey`.
    void erase(std::string_view subkey);
    // Requires: the index has these elements, they ascend, and no others lie between them.
    void erase(const std::vector<Pair>& neighbours);

    // Erases those with from <= subkey < to, where an empty `to` stands for the end, and reads
    // only a few of them. Returns their number. Requires: Collection::can_cut().
    uint64_t cut(std::string_view from, std::string_view to);

    // How many elements have a smaller key.
    uint64_t rank(std::string_view subkey);
    // Elements from an index on, 0 for the first: subkeys and values, ascending.
    std::vector<Pair> at(uint64_t index, size_t count);
    // Those with from <= subkey < to, where an empty `to` stands for the end, as View::range().
    std::vector<Pair> range(std::string_view from, std::string_view to, size_t limit,
                            Direction direction);
    // All elements lie in that range. False does not mean that one lies outside.
    bool surely_within(std::string_view from, std::string_view to) const {
        return from <= low_ && (to.empty() || to >= high_);
    }
    // After elements were erased by their keys: moves the bounds to the first and the last element.
    void tighten();

private:
    // The first or the last stretch.
    struct End {
        std::string bound;   // where it meets its neighbour, or empty if that is not known
        int64_t change = 0;  // of its elements, which the counts lack
    };
    Bytes key_of(std::string_view subkey) const { return collection_.key(space_, subkey); }
    End* end_at(std::string_view subkey);
    void settle();
    Counts::Stretch stretch_at(std::string_view subkey);
    // The stretch that was found last has so many elements more.
    void recount(Counts::Stretch stretch, int64_t change);
    void divide(const std::vector<Pair>& elements);
    // Nothing is left from `first` to `last`.
    void narrow(std::string_view first, std::string_view last);

    Collection& collection_;
    const Space space_;
    Counts counts_;
    uint64_t size_ = 0;
    End first_, last_;
    bool low_is_loose_ = false, high_is_loose_ = false;  // an element near it was erased
    // No element is before low_, or at or behind high_. So the first element is found without
    // reading what was deleted before it, which a queue would do again and again.
    std::string low_, high_;
};

}  // namespace asterias::kv
