#include "core/collection/counts.h"

#include "base/check.h"

namespace asterias::kv {
namespace {

constexpr size_t kChildrenMost = 64;
constexpr size_t kKeyBytesMost = 2048;  // in a node, unless it has only a few children
// A root is only divided when it has six children, so each level takes three times the insertions.
constexpr uint64_t kLevelsMost = 40;

}  // namespace

Bytes Counts::key_of(uint64_t node) const {
    return wire::Writer(prefix_.size() + 4).raw(prefix_.view()).varint(node).take();
}

// `is_behind(key, place)`: what is looked for lies at or behind the child that begins there.
template <typename IsBehind>
Counts::Stretch Counts::descend(IsBehind is_behind) {
    Stretch found;
    CHECK(shape.levels <= kLevelsMost, "a tree is as high as its elements need");
    path_.resize(shape.levels);
    uint64_t node = 0;
    for (Step& step : path_) {
        step.node = node;
        step.record = records_.get(key_of(node)).value_or(Bytes());
        CHECK(!step.record.empty(), "a node that its parent names is stored");
        auto& children = step.children;
        children.clear();
        children.reserve(kChildrenMost + 1);
        for (std::string_view left = step.record.view(); !left.empty();) {
            CHECK(children.size() < kChildrenMost, "a full node is divided");
            const uint64_t elements = take_varint(left), child = take_varint(left);
            children.push_back({elements, child, take_text(left)});
        }
        size_t i = 0;
        while (i + 1 < children.size() &&
               is_behind(children[i + 1].first, found.before + children[i].elements))
            found.before += children[i++].elements;
        if (i > 0) found.from = children[i].first;
        if (i + 1 < children.size()) found.to = children[i + 1].first;
        found.elements = children[i].elements;
        node = children[i].node;
        step.taken = i;
    }
    return found;
}

Counts::Stretch Counts::find(std::string_view key) {
    return descend([key](std::string_view first, uint64_t) { return key >= first; });
}

Counts::Stretch Counts::find(uint64_t place) {
    return descend([place](std::string_view, uint64_t first) { return place >= first; });
}

// Writes the children into that node, and into new ones if they are too many. Returns the nodes.
std::vector<Counts::Child> Counts::store(std::span<const Child> children, uint64_t node) {
    if (children.empty()) records_.remove(key_of(node));
    size_t bytes = 0;
    for (const Child& child : children)
        bytes += child.first.size();
    const size_t count = children.size();
    const size_t parts = std::max((count + kChildrenMost - 1) / kChildrenMost,
                                  std::min(bytes / kKeyBytesMost + 1, count / 3));
    std::vector<Child> nodes;
    for (size_t part = 0; part < parts; ++part) {
        const size_t begin = count * part / parts, end = count * (part + 1) / parts;
        const bool keeps = part == 0 && (node != 0 || parts == 1);
        Child made{0, keeps ? node : ++shape.last_node, children[begin].first};
        wire::Writer out(bytes / parts + 6 * (end - begin));
        for (const Child& child : children.subspan(begin, end - begin)) {
            out.varint(child.elements).varint(child.node).bytes(child.first);
            made.elements += child.elements;
        }
        records_.put(key_of(made.node), out.take());
        nodes.push_back(made);
    }
    return nodes;
}

void Counts::replace(std::span<const Stretch> stretches) {
    std::vector<Child> made;
    made.reserve(stretches.size());
    for (const Stretch& stretch : stretches)
        made.push_back({stretch.elements, 0, stretch.from});
    for (auto step = path_.rbegin(); step != path_.rend(); ++step) {
        const auto old = step->children.begin() + static_cast<std::ptrdiff_t>(step->taken);
        if (!made.empty()) made.front().first = old->first;
        step->children.insert(step->children.erase(old), made.begin(), made.end());
        made = store(step->children, step->node);
    }
    if (made.empty()) shape.levels = 0;
    for (; made.size() > 1; ++shape.levels)
        made = store(made, 0);
}

}  // namespace asterias::kv
