// facet/json/document.h: the JSON document at a key, and the changes of its arrays and objects.
//
// 1. Each item of a container has a position. A new member of an object comes last, and the last
//    member takes the place of one that is removed. This is the order in which RedisJSON prints.
// 2. Finding, adding or removing one item reads and writes a logarithmic number of pages.
// 3. The functions also take containers that are in no document, such as a parsed argument.
// 4. A container may stand at only one place, so copy() it for each further one.
// Threading: one owner.
#pragma once

#include <functional>
#include <optional>

#include "core/store/run.h"
#include "facet/json/value.h"

namespace asterias::rejson {

// How a document lies in the record of its key, and in pages beside it
// (docs/internals/formats/record.md).
//
// 1. A container lies inside its parent while it is small. A larger one is a B-tree of pages, whose
//    references count the values below them. So a position is found by reading one page per level.
// 2. A node is decoded when a command first looks into it.
// 3. store() encodes the nodes that were decoded, and writes the pages that have changed.
// 4. A full page is split. A page is removed when it is empty, and is not merged before that.
// 5. Stored bytes may be forged in a backup. They are checked as far as memory safety needs it.
// Threading: one owner.
class Pages {
public:
    // Those at keys[key] of the run. Throws Refusal if the key holds another type.
    Pages(kv::Run& run, size_t key, Workspace& work);

    // An array whose one item is the document. It is empty if the key is absent.
    Node& top() const { return *top_; }
    // Makes the items of the node valid.
    void open(Node& node) {
        if (!node.is_open) decode(node);
    }
    // Divides the items of an open node among new pages, and returns the references to these.
    std::vector<Value> paginate(const Node& node);
    // The node is no longer a page of the document.
    void release(Node& node);
    // Forgets the whole document at once. Its pages are deleted in the background.
    void start_anew(Value root);

    // Requires: it is called at most once, as the last step.
    // `make_index` is called for each object that has pages and no index yet.
    void store(const std::function<void(Node&)>& make_index);
    void remove_key();

    // A node with more items is split before it gets a further one.
    static constexpr size_t kItemsMost = 512;

private:
    Bytes key_of(uint64_t page) const;
    void decode(Node& node);
    Node* decode_node(std::string_view& bytes, const Node& parent, bool is_page);

    void settle_container(const Value& container);
    void settle_root(Node& node);
    void settle_items(Node& node);
    void write(Node& page);

    kv::Run& run_;
    const size_t key_;
    Workspace& work_;
    Node* top_;
    Bytes prefix_;  // of the keys of the stored pages; empty if none of them is kept
    uint64_t count_ = 0, last_number_ = 0;             // of pages
    std::vector<std::pair<uint64_t, Bytes>> changes_;  // by page; an empty value deletes it
    const std::function<void(Node&)>* make_index_ = nullptr;
};

[[noreturn]] void refuse_as_damaged();

struct Range {
    uint64_t from = 0, to = UINT64_MAX;  // from <= position < to
};

class Document {
public:
    // The one at keys[key] of the run. Throws Refusal if the key holds another type.
    Document(kv::Run& run, size_t key, Workspace& workspace)
        : work(workspace), pages_(run, key, workspace) {}

    bool exists() const { return top().count > 0; }
    // The array whose one item is the document.
    Node& top() const { return pages_.top(); }
    Value root() { return at(top(), 0); }
    void set_root(const Value& value) { pages_.start_anew(value); }
    // Requires: one of these two is the last step.
    void store() {
        pages_.store([this](Node& object) { make_index(object); });
    }
    void remove_key() { pages_.remove_key(); }

    Value at(Node& container, uint64_t position) { return slot(container, position); }
    // The position of the member. `name` has its quotes.
    std::optional<uint64_t> find(Node& object, std::string_view name);
    // Calls `test(position, value)` for the items in the range, until it returns false.
    template <typename Test>
    bool all_of(Node& container, Range range, const Test& test) {
        return all_from(container, 0, range, test);
    }
    template <typename Visit>
    void for_each(Node& container, const Visit& visit) {
        all_from(container, 0, {}, [&visit](uint64_t position, const Value& value) {
            visit(position, value);
            return true;
        });
    }

    // Calls `visit(value)` for each item, and frees each page that it had to read for that.
    // Requires: `visit` changes nothing, and keeps no value.
    template <typename Visit>
    void pass_through(Node& node, const Visit& visit) {
        pages_.open(node);
        for (const Value& item : node.items) {
            work.spend(kValueWork);
            if (!item.is(Kind::Page)) {
                visit(item);
                continue;
            }
            const std::optional closed =
                item.node->is_open ? std::nullopt : std::optional(*item.node);
            const Workspace::Mark mark = work.mark();
            pass_through(*item.node, visit);
            if (!closed) continue;
            *item.node = Node(*closed);  // a plain copy would keep the memory of the items
            work.rewind(mark);
        }
    }

    // A member keeps its name.
    void replace(Node& container, uint64_t position, Value value);
    void insert(Node& array, uint64_t position, Value value);
    // Requires: the object has no member of the value's name.
    void add(Node& object, const Value& member);
    // These two remove items. Requires: the items exist.
    void erase(Node& array, Range range);
    void remove(Node& object, uint64_t position);
    void clear(Node& container);

    Value copy(const Value& value);
    enum class Numbers : bool { ByValue, ByValueAndType };  // only the first takes 1 for 1.0
    bool equal(const Value& a, const Value& b, Numbers numbers);

    Workspace& work;

private:
    template <typename Test>
    bool all_from(Node& node, uint64_t first, Range range, const Test& test) {
        pages_.open(node);
        if (node.has_pages()) {
            work.spend(node.items.size());
            for (const Value& page : node.items) {
                const uint64_t end = first + page.node->count;
                if (first < range.to && range.from < end &&
                    !all_from(*page.node, first, range, test))
                    return false;
                first = end;
            }
            return true;
        }
        for (uint64_t at = std::max(first, range.from);
             at < range.to && at - first < node.items.size(); ++at) {
            work.spend(kValueWork);
            if (!test(at, node.items[at - first])) return false;
        }
        return true;
    }

    Value& slot(Node& container, uint64_t position);
    size_t page_with(const Node& node, uint64_t& position);
    void put_in(Node& container, uint64_t position, const Value& value);
    void put_below(Node& node, uint64_t position, const Value& value);
    void take_out(Node& node, Range range);
    void discard(Node& node);

    struct Entry {
        uint64_t rank, position;  // in the index, and in the object
    };
    void make_index(Node& object);
    Value index_item(std::string_view name, uint64_t position);
    uint64_t rank_of(Node& index, std::string_view key);
    std::optional<Entry> entry_of(Node& object, std::string_view name);

    Pages pages_;
};

}  // namespace asterias::rejson
