// facet/json/pages.h: how a document lies in the record of its key, and in pages beside it
// (docs/internals/formats/record.md).
//
// 1. A container lies inside its parent while it is small. A larger one is a B-tree of pages, whose
//    references count the values below them. So a position is found by reading one page per level.
// 2. A node is decoded when a command first looks into it.
// 3. store() encodes the nodes that were decoded, and writes the pages that have changed.
// 4. A full page is split. A page is removed when it is empty, and is not merged before that.
// 5. Stored bytes may be forged in a backup. They are checked as far as memory safety needs it.
// Threading: one owner.
#pragma once

#include <functional>

#include "core/store/run.h"
#include "facet/json/value.h"

namespace asterias::rejson {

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

}  // namespace asterias::rejson
