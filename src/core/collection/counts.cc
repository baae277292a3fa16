#include "core/collection/counts.h"

#include "base/check.h"

namespace asterias::kv {
namespace {

constexpr size_t kChildrenMost = 64;
constexpr size_t kKeyBytesMost = 2048;  // in a node, unless it has only a few children
// A root is only divided when it has six children, so each level takes three times the insertions.
constexpr uint64_t kLevelsMost = 40;

// The keys of children differ within their few bytes, which a call of memcmp is too slow for.
bool is_less(std::string_view a, std::string_view b) {
    const size_t common = std::min(a.size(), b.size());
    for (size_t i = 0; i < common; ++i)
        if (a[i] != b[i]) return static_cast<uint8_t>(a[i]) < static_cast<uint8_t>(b[i]);
    return a.size() < b.size();
}

}  // namespace

Bytes Counts::key_of(uint64_t node) const {
    return collection_.key(Space::Counts, Varint(node).view());
}

inline Counts::Child Counts::take_child(std::string_view& record) {
    const uint64_t elements = take_varint(record), node = take_varint(record);
    return {elements, node, take_text(record)};
}

// `is_behind(key, place)`: what is looked for lies at or behind the child that begins there.
template <typename IsBehind>
Counts::Stretch Counts::descend(IsBehind is_behind) {
    CHECK(shape.levels <= kLevelsMost, "a tree is as high as its elements need");
    path_.resize(shape.levels);
    std::string_view from, to;
    uint64_t before = 0;
    Child child{};
    for (Step& step : path_) {
        if (step.key.empty() || step.node != child.node) step.key = key_of(child.node);
        step.node = child.node;
        step.record = records_.get(step.key).value_or(Bytes());
        CHECK(!step.record.empty(), "a node that its parent names is stored");
        std::string_view left = step.record.view();
        size_t taken = 0, taken_at = 0;
        for (child = take_child(left); !left.empty(); ++taken) {
            const size_t next_at = step.record.size() - left.size();
            const Child next = take_child(left);
            if (!is_behind(next.first, before + child.elements)) {
                to = next.first;
                break;
            }
            before += child.elements;
            child = next;
            taken_at = next_at;
        }
        if (taken > 0) from = child.first;
        step.taken = taken;
        step.taken_at = taken_at;
        step.elements = child.elements;
    }
    return {std::string(from), std::string(to), before, child.elements};
}

Counts::Stretch Counts::find(std::string_view key) {
    return descend([key](std::string_view first, uint64_t) { return !is_less(key, first); });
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

// The child on the path at the lowest of so many levels has this number of elements now.
void Counts::recount(size_t levels, uint64_t elements) {
    if (levels == 0) return;
    const uint64_t change = elements - path_[levels - 1].elements;  // wraps if they become fewer
    for (const Step& step : std::span(path_).first(levels)) {
        std::string_view rest = step.record.view().substr(step.taken_at);
        take_varint(rest);
        const Varint number(step.elements + change);
        wire::Writer out(step.taken_at + number.view().size() + rest.size());
        out.raw(step.record.view().substr(0, step.taken_at)).raw(number.view());
        records_.put(step.key, out.raw(rest).take());
    }
}

void Counts::replace(std::span<const Stretch> stretches) {
    if (stretches.size() == 1) return recount(path_.size(), stretches[0].elements);
    std::vector<Child> made, children;
    made.reserve(stretches.size());
    for (const Stretch& stretch : stretches)
        made.push_back({stretch.elements, 0, stretch.from});
    for (size_t level = path_.size(); level-- > 0;) {
        const Step& step = path_[level];
        children.clear();
        children.reserve(kChildrenMost + 1);
        for (std::string_view left = step.record.view(); !left.empty();) {
            CHECK(children.size() < kChildrenMost, "a full node is divided");
            children.push_back(take_child(left));
        }
        const auto old = children.begin() + static_cast<std::ptrdiff_t>(step.taken);
        if (!made.empty()) made.front().first = old->first;
        children.insert(children.erase(old), made.begin(), made.end());
        made = store(children, step.node);
        if (made.size() == 1) return recount(level, made[0].elements);
    }
    if (made.empty()) shape.levels = 0;
    for (; made.size() > 1; ++shape.levels)
        made = store(made, 0);
}

}  // namespace asterias::kv
