#include "facet/json/document.h"

#include <algorithm>
#include <bit>
#include <charconv>

#include "base/big_endian.h"
#include "base/hash.h"

namespace asterias::rejson {
namespace {

// A smaller object without pages is searched member by member.
constexpr uint64_t kSearchedMost = 512;

// The name under which an index lists a member. Several long names may share one.
std::string index_key(std::string_view name) {
    constexpr size_t kWholeMost = 48, kKeptBytes = 40;
    if (name.size() <= kWholeMost) return std::string(name);
    return std::string(name.substr(0, kKeptBytes)) + big_endian(stable_hash(name));
}

// The reference to a page of an index bears the name of the page's first item.
void relabel(Value& reference) {
    if (reference.node->is_sorted) reference.name = reference.node->items.front().name;
}

auto item_at(Node& node, uint64_t position) {
    return node.items.begin() + static_cast<std::ptrdiff_t>(position);
}

}  // namespace

// Returns the page in which the position lies, and makes the position count from there.
size_t Document::page_with(const Node& node, uint64_t& position) {
    size_t page = 0;
    for (; page + 1 < node.items.size() && position >= node.items[page].node->count; ++page)
        position -= node.items[page].node->count;
    work.spend(kValueWork + 2 * page);
    return page;
}

Value& Document::slot(Node& container, uint64_t position) {
    if (position >= container.count) refuse_as_damaged();
    Node* node = &container;
    for (pages_.open(*node); node->has_pages(); pages_.open(*node))
        node = node->items[page_with(*node, position)].node;
    return node->items[position];
}

void Document::put_in(Node& container, uint64_t position, const Value& value) {
    work.hold(sizeof value);
    pages_.open(container);
    while (container.items.size() > Pages::kItemsMost)
        container.items = pages_.paginate(container);
    put_below(container, position, value);
}

// Pages are split on the way down, so that a command with many insertions moves few items for each.
void Document::put_below(Node& node, uint64_t position, const Value& value) {
    ++node.count;
    if (!node.has_pages()) {
        work.spend(node.items.size() - position);
        node.items.insert(item_at(node, position), value);
        return;
    }
    uint64_t within = position;
    size_t at = page_with(node, within);
    Node& page = *node.items[at].node;
    pages_.open(page);
    if (page.items.size() > Pages::kItemsMost) {
        const std::vector<Value> parts = pages_.paginate(page);
        pages_.release(page);
        node.items.insert(node.items.erase(item_at(node, at)), parts.begin(), parts.end());
        within = position;
        at = page_with(node, within);
    }
    put_below(*node.items[at].node, within, value);
    relabel(node.items[at]);
}

// Requires: the range is not empty, and lies within the node.
void Document::take_out(Node& node, Range range) {
    pages_.open(node);
    work.spend(kValueWork + 2 * node.items.size());
    node.count -= range.to - range.from;
    if (!node.has_pages()) {
        node.items.erase(item_at(node, range.from), item_at(node, range.to));
        return;
    }
    uint64_t first = 0;
    bool has_empty_page = false;
    for (Value& reference : node.items) {
        Node& page = *reference.node;
        const uint64_t end = first + page.count;
        if (first >= range.to) break;
        if (range.from < end) {
            take_out(page, {std::max(range.from, first) - first, std::min(range.to, end) - first});
            page.count > 0 ? relabel(reference) : pages_.release(page);
            has_empty_page |= page.count == 0;
        }
        first = end;
    }
    if (has_empty_page)
        std::erase_if(node.items,
                      [](const Value& reference) { return reference.node->count == 0; });
}

// Releases all pages in and below the node. Its values can still be read afterwards.
void Document::discard(Node& node) {
    if (node.is_gone) return;
    pages_.open(node);
    pages_.release(node);
    node.is_gone = true;
    work.spend(node.items.size());
    if (node.index) discard(*node.index);
    for (const Value& item : node.items)
        if (item.node) discard(*item.node);
}

void Document::replace(Node& container, uint64_t position, Value value) {
    Value& old = slot(container, position);
    if (old.node) discard(*old.node);
    value.name = old.name;
    old = value;
}

void Document::insert(Node& array, uint64_t position, Value value) {
    value.name = {};
    put_in(array, position, value);
}

void Document::erase(Node& array, Range range) {
    if (range.from >= range.to) return;
    all_of(array, range, [this](uint64_t, const Value& item) {
        if (item.node) discard(*item.node);
        return true;
    });
    take_out(array, range);
}

void Document::clear(Node& container) {
    erase(container, {0, container.count});
    if (container.index) discard(*std::exchange(container.index, nullptr));
}

Value Document::index_item(std::string_view name, uint64_t position) {
    const std::string key = index_key(name);
    return {.name = key == name ? name : work.keep(key),
            .text = work.keep(std::to_string(position))};
}

void Document::make_index(Node& object) {
    std::vector<Value> items;
    for_each(object, [&](uint64_t position, const Value& member) {
        work.hold(sizeof member);
        items.push_back(index_item(member.name, position));
    });
    work.spend(items.size() * std::bit_width(items.size()) * kValueWork / 2);
    std::ranges::sort(items, {}, [](const Value& item) { return std::pair(item.name, item.text); });
    Node& index = *work.container(kArrayText, std::move(items)).node;
    index.is_sorted = true;
    while (index.items.size() > Pages::kItemsMost)
        index.items = pages_.paginate(index);
    object.index = &index;
}

// The number of items of the index whose name is below the key.
uint64_t Document::rank_of(Node& index, std::string_view key) {
    uint64_t rank = 0;
    for (Node* node = &index;;) {
        pages_.open(*node);
        const auto below = static_cast<size_t>(
            std::ranges::lower_bound(node->items, key, {}, &Value::name) - node->items.begin());
        work.spend(4 * kValueWork + below);
        if (!node->has_pages() || below == 0) return rank + below;
        for (size_t page = 0; page + 1 < below; ++page)
            rank += node->items[page].node->count;
        node = node->items[below - 1].node;
    }
}

// Requires: the object has an index.
std::optional<Document::Entry> Document::entry_of(Node& object, std::string_view name) {
    const std::string key = index_key(name);
    Node& index = *object.index;
    for (uint64_t rank = rank_of(index, key); rank < index.count; ++rank) {
        const Value item = at(index, rank);
        if (item.name != key) break;
        work.spend(kValueWork + name.size());
        uint64_t position = 0;
        std::from_chars(item.text.data(), item.text.data() + item.text.size(), position);
        if (at(object, position).name == name) return Entry{rank, position};
    }
    return std::nullopt;
}

std::optional<uint64_t> Document::find(Node& object, std::string_view name) {
    work.spend(kValueWork + name.size());
    if (!object.index) pages_.open(object);
    if (!object.index && (object.count > kSearchedMost || object.has_pages())) make_index(object);
    if (object.index)
        return entry_of(object, name).transform([](Entry entry) { return entry.position; });
    const auto found = std::ranges::find(object.items, name, &Value::name);
    const auto position = static_cast<uint64_t>(found - object.items.begin());
    work.spend(position * (4 + name.size() / 16));
    return found != object.items.end() ? std::optional(position) : std::nullopt;
}

void Document::add(Node& object, const Value& member) {
    if (object.index) {
        const Value item = index_item(member.name, object.count);
        put_in(*object.index, rank_of(*object.index, item.name), item);
    }
    put_in(object, object.count, member);
}

void Document::remove(Node& object, uint64_t position) {
    const uint64_t end = object.count;
    const Value removed = at(object, position), last = at(object, end - 1);
    if (object.index) {
        const auto of_removed = entry_of(object, removed.name),
                   of_last = entry_of(object, last.name);
        if (!of_removed || !of_last) refuse_as_damaged();
        slot(*object.index, of_last->rank) = index_item(last.name, position);
        take_out(*object.index, {of_removed->rank, of_removed->rank + 1});
    }
    if (removed.node) discard(*removed.node);
    slot(object, position) = last;
    take_out(object, {end - 1, end});
}

Value Document::copy(const Value& value) {
    work.hold(sizeof value);
    if (!value.node) return value;
    std::vector<Value> items;
    for_each(*value.node, [&](uint64_t, const Value& item) { items.push_back(copy(item)); });
    return {value.name, value.text, work.container(value.text, std::move(items)).node};
}

bool Document::equal(const Value& a, const Value& b, Numbers numbers) {
    work.spend(kValueWork + std::min(a.text.size(), b.text.size()));
    if (a.is(Kind::Number) && b.is(Kind::Number)) {
        const Number x = number_in(a.text), y = number_in(b.text);
        return x.value == y.value && (numbers == Numbers::ByValue || x.is_integer == y.is_integer);
    }
    if (!a.node || !b.node || a.text != b.text) return a.text == b.text;
    return a.node->count == b.node->count &&
           all_of(*a.node, {}, [&](uint64_t position, const Value& item) {
               const auto other = a.is(Kind::Array) ? position : find(*b.node, item.name);
               return other && equal(item, at(*b.node, *other), numbers);
           });
}

}  // namespace asterias::rejson
