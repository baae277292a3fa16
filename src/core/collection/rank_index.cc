#include "core/collection/rank_index.h"

#include <bit>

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

uint64_t word_at(const void* bytes) {
    uint64_t word = 0;
    std::memcpy(&word, bytes, sizeof word);
    return std::byteswap(word);
}

// What a descent looks for. reaches() says whether that lies at or behind the child which begins
// with this key and place. surely_reaches() sees only eight bytes of the node from the beginning of
// the child's key on, which may go beyond that key, and may answer false if it cannot tell.
struct SoughtKey {
    explicit SoughtKey(std::string_view text) : key(text) {
        if (key.size() >= sizeof head)
            head = word_at(key.data());
        else
            for (size_t i = 0; i < key.size(); ++i)
                head |= uint64_t{static_cast<uint8_t>(key[i])} << (56 - 8 * i);
    }
    bool reaches(std::string_view first, uint64_t) const { return !is_less(key, first); }
    bool surely_reaches(uint64_t word, uint64_t) const { return word < head; }

    std::string_view key;
    uint64_t head = 0;  // zeros complete a short key
};
struct SoughtPlace {
    bool reaches(std::string_view, uint64_t first) const { return place >= first; }
    bool surely_reaches(uint64_t, uint64_t first) const { return place >= first; }

    uint64_t place;
};

constexpr size_t kShortVarintBytes = 3;

// False if the number is longer.
bool take_short_varint(const uint8_t*& at, uint64_t& number) {
    number = 0;
#pragma unroll
    for (size_t i = 0; i < kShortVarintBytes; ++i) {
        const uint64_t byte = *at++;
        number += byte << 7 * i;
        if (byte < 0x80) return true;
        number -= uint64_t{0x80} << 7 * i;
    }
    return false;
}

struct ChildPlace {
    size_t number, offset;  // in its node
    uint64_t before;        // elements of the whole order
    bool is_exact = false;
};

// Returns a child that is not behind the sought one. It checks the bounds once for each child, so
// it stops before the last bytes of the node, and at a long number or key.
template <typename Sought>
ChildPlace skip_children(std::string_view text, uint64_t before, const Sought& sought) {
    const std::span node(reinterpret_cast<const uint8_t*>(text.data()), text.size());
    constexpr size_t kReadMost = 2 * kShortVarintBytes + 1 + sizeof(uint64_t);
    ChildPlace reached{0, 0, before};
    for (ChildPlace next = reached; next.offset + kReadMost <= node.size();) {
        const uint8_t* at = node.data() + next.offset;
        uint64_t elements = 0, child = 0;
        if (!take_short_varint(at, elements) || !take_short_varint(at, child)) break;
        const size_t key_bytes = *at++;
        if (key_bytes >= 0x80) break;
        if (!sought.surely_reaches(word_at(at), next.before) && next.number > 0) break;
        reached = next;
        next = {next.number + 1, static_cast<size_t>(at - node.data()) + key_bytes,
                next.before + elements};
    }
    return reached;
}

constexpr uint64_t kStretchMost = 48;  // elements
constexpr int64_t kUnsettledMost = 32;
constexpr uint64_t kStretchWork = 4096;  // of a change of the counts, as View::expect() counts
constexpr size_t kAll = SIZE_MAX / 2;
constexpr size_t kBoundMost = 40;  // bytes of low_ and high_ that are stored

void set_behind(std::string& bound, std::string_view subkey) {
    bound.assign(subkey).push_back('\0');
}

bool is_just_behind(std::string_view bound, std::string_view subkey) {
    return bound.size() == subkey.size() + 1 && bound.back() == '\0' && bound.starts_with(subkey);
}

}  // namespace

Bytes Counts::key_of(uint64_t node) const {
    return collection_.key(Space::Counts, Varint(node).view());
}

[[gnu::always_inline]] inline Counts::Child Counts::take_child(std::string_view& record) {
    const uint64_t elements = take_varint(record), node = take_varint(record);
    return {elements, node, take_text(record)};
}

Counts::Node& Counts::open(uint64_t number) {
    Node& node = nodes_[number];
    if (!node.stored.empty()) return node;
    node.key = key_of(number);
    node.stored = records_.get(node.key).value_or(Bytes());
    CHECK(!node.stored.empty(), "a node that its parent names is stored");
    return node;
}

void Counts::index(Node& node) {
    const std::string_view text = node.text();
    node.starts.reserve(kChildrenMost);
    for (std::string_view left = text; !left.empty();) {
        const size_t offset = text.size() - left.size();
        node.starts.push_back({SoughtKey(take_child(left).first).head, offset});
    }
}

// `skip` returns a child of a node that is not behind the sought one.
template <typename Sought, typename Skip>
Counts::Found Counts::descend(const Sought& sought, Skip skip) {
    CHECK(shape.levels <= kLevelsMost, "a tree is as high as its elements need");
    path_.resize(shape.levels);
    std::string_view from, to;
    uint64_t before = 0;
    Child child{};
    for (Step& step : path_) {
        if (!step.node || step.number != child.node) step.node = &open(child.node);
        step.number = child.node;
        const std::string_view text = step.node->text();
        const ChildPlace start = skip(*step.node, before);
        std::string_view left = text.substr(start.offset);
        size_t taken = start.number, taken_at = start.offset;
        before = start.before;
        for (child = take_child(left); !left.empty(); ++taken) {
            const size_t next_at = text.size() - left.size();
            const Child next = take_child(left);
            if (start.is_exact || !sought.reaches(next.first, before + child.elements)) {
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
    return {from, to, before, child.elements};
}

Counts::Stretch Counts::find(std::string_view key) {
    const SoughtKey sought(key);
    return descend(sought,
                   [&](const Node& node, uint64_t before) {
                       return skip_children(node.text(), before, sought);
                   })
        .copy();
}

Counts::Stretch Counts::find(uint64_t place) {
    const SoughtPlace sought{place};
    return descend(sought,
                   [&](const Node& node, uint64_t before) {
                       return skip_children(node.text(), before, sought);
                   })
        .copy();
}

bool Counts::adjust(std::string_view key, int change) {
    constexpr unsigned kUnindexedSearches = 4;  // which cost about as much as the index
    const SoughtKey sought(key);
    const Found found = descend(sought, [&](Node& node, uint64_t) {
        if (++node.searches <= kUnindexedSearches) return skip_children(node.text(), 0, sought);
        if (node.starts.empty()) index(node);
        const auto is_reached = [&](const Start& start) {
            if (start.head != sought.head) return start.head < sought.head;
            std::string_view child = node.text().substr(start.offset);
            return sought.reaches(take_child(child).first, 0);
        };
        const auto second = node.starts.begin() + 1;
        const size_t number = std::partition_point(second, node.starts.end(), is_reached) - second;
        return ChildPlace{number, node.starts[number].offset, 0, true};
    });
    const uint64_t elements = found.elements + change;
    if (found.from.empty() || found.to.empty() || elements == 0 || elements > kStretchMost)
        return false;
    recount(path_.size(), elements);
    return true;
}

void Counts::flush() {
    for (auto& [number, node] : nodes_)
        if (!node.changed.empty()) records_.put(std::move(node.key), node.changed.take());
    nodes_.clear();
    path_.clear();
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
        Node& node = *step.node;
        const std::string_view text = node.text();
        if (!node.changed.empty() && (step.elements + change) / 128 == step.elements / 128) {
            node.changed.data()[step.taken_at] += static_cast<uint8_t>(change);  // the lowest digit
            continue;
        }
        std::string_view rest = text.substr(step.taken_at);
        take_varint(rest);
        const Varint number(step.elements + change);
        const size_t bytes = step.taken_at + number.view().size() + rest.size();
        if (bytes != text.size()) node.starts.clear();
        BytesBuilder out(bytes);
        out.append(text.substr(0, step.taken_at));
        out.append(number.view());
        out.append(rest);
        node.changed = std::move(out);
    }
}

void Counts::replace(std::span<const Stretch> stretches) {
    if (stretches.size() == 1) return recount(path_.size(), stretches[0].elements);
    std::vector<Child> made, children;
    made.reserve(stretches.size());
    for (const Stretch& stretch : stretches)
        made.push_back({stretch.elements, 0, stretch.from});
    std::map<uint64_t, Node> replaced;  // the keys of the children lie in their texts
    for (size_t level = path_.size(); level-- > 0;) {
        Step& step = path_[level];
        step.node = nullptr;
        CHECK(std::ranges::count(path_, step.number, &Step::number) == 1,
              "no node is its own descendant");
        const Node& node = replaced.insert(nodes_.extract(step.number)).position->second;
        children.clear();
        children.reserve(kChildrenMost + 1);
        for (std::string_view left = node.text(); !left.empty();) {
            CHECK(children.size() < kChildrenMost, "a full node is divided");
            children.push_back(take_child(left));
        }
        const auto old = children.begin() + static_cast<std::ptrdiff_t>(step.taken);
        if (!made.empty()) made.front().first = old->first;
        children.insert(children.erase(old), made.begin(), made.end());
        made = store(children, step.number);
        if (made.size() == 1) return recount(level, made[0].elements);
    }
    if (made.empty()) shape.levels = 0;
    for (; made.size() > 1; ++shape.levels)
        made = store(made, 0);
}

RankIndex::RankIndex(Collection& collection, Space space, wire::Reader& in)
    : collection_(collection), space_(space), counts_(collection) {
    if (in.at_end()) return;
    size_ = in.varint();
    CHECK(size_ <= kElementsMost, "the elements fit on a disk");
    counts_.shape.levels = in.u8();
    counts_.shape.last_node = in.varint();
    low_ = std::string(in.text());
    high_ = std::string(in.text());
    // A state that ends here has no tree. If it needs one, the next change builds it.
    if (in.at_end()) counts_.shape.levels = 0;
    if (counts_.shape.levels == 0) return;
    for (End* end : {&first_, &last_}) {
        end->bound.append(in.text());
        end->change = static_cast<int8_t>(in.u8());
    }
}

std::optional<RankIndex::Bounds> RankIndex::bounds_in(Space space, wire::Reader in) {
    in.varint();  // size_
    in.u8();      // levels
    in.varint();  // last_node
    Bounds bounds{space, in.bytes(), in.bytes()};
    return in.ok() && !bounds.high.empty() ? std::optional(std::move(bounds)) : std::nullopt;
}

// A shorter bound holds, too.
void RankIndex::write(wire::Writer& out) {
    counts_.flush();
    out.varint(size_)
        .u8(static_cast<uint8_t>(counts_.shape.levels))
        .varint(counts_.shape.last_node);
    out.bytes(std::string_view(low_).substr(0, kBoundMost));
    if (high_.size() <= kBoundMost)
        out.bytes(std::string_view(high_));
    else
        out.bytes(after_prefix(Bytes::copy(std::string_view(high_).substr(0, kBoundMost))));
    if (counts_.shape.levels == 0) return;
    for (const End* end : {&first_, &last_})
        out.bytes(std::string_view(end->bound)).u8(static_cast<uint8_t>(end->change));
}

// The end that can take one more change at this key, or nullptr.
RankIndex::End* RankIndex::end_at(std::string_view subkey) {
    End* end = subkey < first_.bound ? &first_ : nullptr;
    if (!last_.bound.empty() && subkey >= last_.bound) end = &last_;
    return end && std::abs(end->change) < kUnsettledMost ? end : nullptr;
}

void RankIndex::settle() {
    if (first_.change) recount(counts_.find(""), std::exchange(first_.change, 0));
    if (last_.change) recount(counts_.find(UINT64_MAX), std::exchange(last_.change, 0));
}

// Counts the change of one element, if that needs no more than new numbers.
bool RankIndex::adjusts_inside(std::string_view subkey, int change) {
    if (counts_.shape.levels == 0 || !is_less(subkey, high_) || !is_less(low_, subkey) ||
        is_less(subkey, first_.bound) || (!last_.bound.empty() && !is_less(subkey, last_.bound)))
        return false;
    settle();
    return counts_.adjust(subkey, change);
}

// Called before the elements change.
Counts::Stretch RankIndex::stretch_at(std::string_view subkey) {
    settle();
    Counts::Stretch stretch = counts_.find(subkey);
    if (counts_.shape.levels == 0) stretch.elements = size_;
    return stretch;
}

void RankIndex::recount(Counts::Stretch stretch, int64_t change) {
    stretch.elements += change;
    const bool stays = stretch.elements > 0 && stretch.elements <= kStretchMost;
    const auto known = [stays](const std::string& bound) {
        return stays && bound.size() <= kBoundMost ? bound : std::string();
    };
    const bool is_only = stretch.from.empty() && stretch.to.empty();
    if (stretch.from.empty()) first_.bound = known(stretch.to);
    if (stretch.to.empty()) last_.bound = known(stretch.from);
    // The neighbour of a stretch that goes may be the only one then, and is not both ends.
    if (stretch.elements == 0) first_.bound = last_.bound = "";
    if (stretch.elements > kStretchMost)
        return divide(range(stretch.from, stretch.to, kAll, Direction::Up));
    if (!is_only || counts_.shape.levels > 0) counts_.replace({&stretch, stays ? 1u : 0u});
}

// These are all elements of the stretch that was found last. A new stretch begins at the shortest
// key that lies behind the element before it.
void RankIndex::divide(const std::vector<Pair>& elements) {
    const size_t count = elements.size();
    std::vector<Counts::Stretch> parts((count + kStretchMost - 1) / kStretchMost);
    for (size_t i = 0; i < parts.size(); ++i) {
        const size_t begin = count * i / parts.size();
        parts[i].elements = count * (i + 1) / parts.size() - begin;
        if (i == 0) continue;
        const std::string_view left = elements[begin - 1].key.view(),
                               right = elements[begin].key.view();
        CHECK(left < right, "no element occurs twice");
        parts[i].from.assign(right.begin(), std::ranges::mismatch(left, right).in2 + 1);
    }
    counts_.replace(parts);
}

void RankIndex::insert(std::string_view subkey, Bytes value) {
    if (adjusts_inside(subkey, 1)) {
        ++size_;
        return replace(subkey, std::move(value));
    }
    End* end = end_at(subkey);
    Counts::Stretch stretch = end ? Counts::Stretch() : stretch_at(subkey);
    if (size_ == 0 || subkey < low_) low_ = subkey;
    if (size_ == 0 || subkey >= high_) set_behind(high_, subkey);
    replace(subkey, std::move(value));
    ++size_;
    end ? void(++end->change) : recount(std::move(stretch), 1);
}

void RankIndex::replace(std::string_view subkey, Bytes value) {
    collection_.elements().put(key_of(subkey), std::move(value));
}

void RankIndex::fill(const std::vector<Pair>& elements) {
    if (elements.empty()) return;
    for (const Pair& element : elements)
        replace(element.key.view(), element.value);
    size_ = elements.size();
    low_ = elements.front().key.str();
    set_behind(high_, elements.back().key.view());
    divide(elements);
}

void RankIndex::erase(std::string_view subkey) {
    if (size_ > 0 && adjusts_inside(subkey, -1)) {
        --size_;
        return collection_.elements().remove(key_of(subkey));
    }
    const Pair element{Bytes::literal(subkey), {}};  // no slice of it is kept
    erase(std::span(&element, 1));
}

void RankIndex::erase(std::span<const Pair> neighbours) {
    for (auto it = neighbours.begin(); it != neighbours.end();) {
        const auto first = it;
        End* end = end_at(it->key.view());
        Counts::Stretch stretch = end ? Counts::Stretch() : stretch_at(it->key.view());
        do {
            collection_.elements().remove(key_of(it->key.view()));
            CHECK(size_ > 0, "an element that is erased was counted");
            --size_;
        } while (++it != neighbours.end() && !end &&
                 (stretch.to.empty() || it->key.view() < stretch.to));
        low_is_loose_ |= end ? end == &first_ : stretch.from.empty();
        high_is_loose_ |= end ? end == &last_ : stretch.to.empty();
        end ? void(--end->change) : recount(std::move(stretch), first - it);
    }
    if (!neighbours.empty()) narrow(neighbours.front().key.view(), neighbours.back().key.view());
}

// The first and the last stretch lose their elements one by one, and those between them as a whole.
uint64_t RankIndex::cut(std::string_view from, std::string_view to) {
    const uint64_t size_before = size_;
    const std::string end(to.empty() ? high_ : to);
    const bool from_low = from <= low_, to_high = end >= high_;
    const auto ends_inside = [&end](const Counts::Stretch& s) {
        return !s.to.empty() && s.to < end;
    };
    Counts::Stretch stretch = stretch_at(from);
    std::string at(from);
    if (ends_inside(stretch)) {
        erase(range(from, stretch.to, kAll, Direction::Up));
        const Bytes first_whole = key_of(stretch.to);
        for (at = stretch.to; ends_inside(stretch = stretch_at(at)); at = stretch.to) {
            collection_.elements().expect(kStretchWork);
            CHECK(stretch.elements <= size_, "a stretch is a part of its order");
            size_ -= stretch.elements;
            recount(stretch, -static_cast<int64_t>(stretch.elements));
        }
        collection_.elements().remove_range(first_whole, key_of(at));
    }
    erase(range(at, end, kAll, Direction::Up));
    if (from_low) low_ = std::max(low_, end);
    if (to_high) high_ = std::min(high_, std::string(from));
    return size_before - size_;
}

void RankIndex::narrow(std::string_view first, std::string_view last) {
    if (first == low_) set_behind(low_, last);
    if (is_just_behind(high_, last)) high_ = first;
}

void RankIndex::tighten() {
    if (std::exchange(low_is_loose_, false)) range("", "", 1, Direction::Up);
    if (std::exchange(high_is_loose_, false)) range("", "", 1, Direction::Down);
}

uint64_t RankIndex::rank(std::string_view subkey) {
    if (subkey <= low_) return 0;
    if (subkey >= high_) return size_;
    const Counts::Stretch stretch = counts_.find(subkey);
    const uint64_t earlier = stretch.from.empty() ? 0 : stretch.before + first_.change;
    return earlier + range(stretch.from, subkey, kAll, Direction::Up).size();
}

std::vector<Pair> RankIndex::at(uint64_t index, size_t count) {
    if (index >= size_) return {};
    count = std::min<uint64_t>(count, size_ - index);
    Counts::Stretch stretch;
    if (index > kUnsettledMost) stretch = counts_.find(index - first_.change);
    if (!stretch.from.empty()) index -= stretch.before + first_.change;
    auto found = range(stretch.from, "", index + count, Direction::Up);
    CHECK(index <= found.size(), "the counts lead to the stretch of an index");
    CHECK(found.size() - index == count, "an order has as many elements as it counts");
    found.erase(found.begin(), found.begin() + static_cast<std::ptrdiff_t>(index));
    return found;
}

std::vector<Pair> RankIndex::range(std::string_view from, std::string_view to, size_t limit,
                                   Direction direction) {
    const bool from_low = from <= low_, to_high = to.empty() || to >= high_;
    const std::string_view first = from_low ? low_ : from, end = to_high ? high_ : to;
    if (size_ == 0 || first >= end) return {};
    auto found = collection_.elements().range(key_of(first), key_of(end), limit, direction);
    for (Pair& pair : found)
        pair.key.remove_prefix(kElementPrefixBytes);
    const bool up = direction == Direction::Up;
    if (!found.empty() && up && from_low) low_ = found.front().key.view();
    if (!found.empty() && !up && to_high) set_behind(high_, found.front().key.view());
    return found;
}

}  // namespace asterias::kv
