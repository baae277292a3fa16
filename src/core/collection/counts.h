// core/collection/counts.h: how many elements of a RankIndex lie where. The keys are cut into
// stretches of a few dozen elements, and a B-tree has their numbers. A node is one record, so a
// place or a rank costs one point read for each level: three for a million elements.
//
//     {c}{keyspace}{database}{id}{node varint} = for each child {elements}{node}{its first key}
//
// 1. Node 0 is the root. The children of the lowest level are the stretches.
// 2. The first child of a node begins where the node does, whatever key it has.
// 3. A child is removed when it is empty. Children are never merged.
// 4. A node is decoded only if it gains or loses a child. Other changes replace one number in it.
#pragma once

#include <span>

#include "core/collection/collection.h"

namespace asterias::kv {

class Counts {
public:
    // The keys from `from` to before `to`. An empty one is no bound.
    struct Stretch {
        std::string from, to;
        uint64_t before = 0, elements = 0;
    };
    struct Shape {
        uint64_t levels = 0;  // 0: there is no node
        uint64_t last_node = 0;
    };

    explicit Counts(Collection& collection)
        : collection_(collection), records_(collection.elements()) {}

    // Without levels, these find an empty stretch over everything.
    Stretch find(std::string_view key);
    // A place behind all elements lies in the last stretch.
    Stretch find(uint64_t place);
    // Puts these, of which `from` and `elements` count, in place of the stretch that was found
    // last.
    void replace(std::span<const Stretch> stretches);

    Shape shape;  // its owner stores it

private:
    struct Child {
        uint64_t elements, node;
        std::string_view first;
    };
    struct Step {
        uint64_t node = 0;
        Bytes key, record;
        size_t taken = 0;       // the number of the child on the path
        size_t taken_at = 0;    // where that child begins in the record
        uint64_t elements = 0;  // of that child
    };
    static Child take_child(std::string_view& record);
    template <typename IsBehind>
    Stretch descend(IsBehind is_behind);
    void recount(size_t levels, uint64_t elements);
    std::vector<Child> store(std::span<const Child> children, uint64_t node);
    Bytes key_of(uint64_t node) const;

    const Collection& collection_;
    Layer& records_;
    std::vector<Step> path_;  // from the root
};

}  // namespace asterias::kv
