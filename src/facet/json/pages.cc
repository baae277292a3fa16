//     content of the key = {pages varint}{last page number varint}{inner}
//     page               = item...
//     item               = {name}{text}, and for an array {inner}, for an object {inner}{index},
//                          for a page {count varint}{bytes varint}{number varint}
//     inner              = {count varint}{bytes varint}{length u16 be} item...
//     index              = {0} or {1}{inner}
#include "facet/json/pages.h"

#include "base/big_endian.h"
#include "core/collection/collection.h"

namespace asterias::rejson {
namespace {

// A page is full beyond kv::kInlineBytesMax or Pages::kItemsMost. New pages get 5/8 of that.
constexpr size_t kWeightGoal = kv::kInlineBytesMax * 5 / 8, kItemsGoal = Pages::kItemsMost * 5 / 8;
// Each level of a document has a few levels of pages. Forged pages could form a cycle.
constexpr uint16_t kLevelsMost = 8 * (kDepthMax + 1);

// What the item adds to Node::bytes.
uint64_t text_bytes(const Value& item) {
    if (item.is(Kind::Page)) return item.node->bytes;
    return item.name.size() + !item.name.empty() + item.bytes() + 1;
}

// What the item adds to Node::weight.
size_t weight_of(const Value& item) {
    constexpr size_t kLengthsBytes = 2, kNodeBytes = 12;
    const size_t own = kLengthsBytes + item.name.size() + item.text.size();
    if (!item.node) return own;
    if (item.is(Kind::Page)) return own + kNodeBytes;
    const Node* index = item.node->index;
    return own + kNodeBytes + item.node->weight + (index ? kNodeBytes + index->weight : 0);
}

void weigh(Node& node) {
    size_t weight = 0;
    for (const Value& item : node.items)
        weight += weight_of(item);
    node.weight = static_cast<uint32_t>(std::min<size_t>(weight, UINT32_MAX));
}

bool is_full(const Node& node) {
    return node.weight > kv::kInlineBytesMax || node.items.size() > Pages::kItemsMost;
}

// Brings Node::bytes up to date, in all open nodes.
void measure(Node& node) {
    if (!node.is_open) return;
    node.bytes = 0;
    for (const Value& item : node.items) {
        if (item.node) measure(*item.node);
        node.bytes += text_bytes(item);
    }
}

void encode_inner(wire::Writer& out, const Node& node);

void encode_items(wire::Writer& out, const Node& node) {
    if (!node.is_open) return void(out.raw(node.stored));
    for (const Value& item : node.items) {
        out.bytes(item.name).bytes(item.text);
        if (item.is(Kind::Page))
            out.varint(item.node->count).varint(item.node->bytes).varint(item.node->page);
        else if (item.node)
            encode_inner(out, *item.node);
        if (!item.is(Kind::Object)) continue;
        out.u8(item.node->index != nullptr);
        if (item.node->index) encode_inner(out, *item.node->index);
    }
}

void encode_inner(wire::Writer& out, const Node& node) {
    const size_t from = out.varint(node.count).varint(node.bytes).u16(0).size();
    encode_items(out, node);
    out.patch(from - 2, big_endian(out.size() - from, 2));
}

}  // namespace

void refuse_as_damaged() {
    refuse("ERR the stored JSON document is damaged; delete the key, or restore another backup");
}

Pages::Pages(kv::Run& run, size_t key, Workspace& work)
    : run_(run), key_(key), work_(work), top_(&work.node()) {
    const kv::Collection collection(run, key, kv::Type::Json);
    if (collection.is_other_type()) refuse("Existing key has wrong Redis type");
    wire::Reader in = collection.content();
    if (in.at_end()) return;
    if (collection.is_spread()) prefix_ = collection.prefix(kv::Space::Elements);
    std::string_view content = work.keep(in.raw(in.remaining()));
    count_ = kv::take_varint(content);
    last_number_ = kv::take_varint(content);
    top_ = decode_node(content, *top_, false);
    if (top_->count != 1) refuse_as_damaged();
}

Bytes Pages::key_of(uint64_t page) const { return kv::element_key(prefix_, big_endian(page)); }

Node* Pages::decode_node(std::string_view& bytes, const Node& parent, bool is_page) {
    Node& node = work_.node();
    node.is_open = false;
    node.is_sorted = parent.is_sorted;
    node.level = static_cast<uint16_t>(parent.level + 1);
    node.count = kv::take_varint(bytes);
    node.bytes = kv::take_varint(bytes);
    if (is_page) {
        node.page = kv::take_varint(bytes);
        if (node.page == 0 || node.count == 0) refuse_as_damaged();
    } else {
        node.weight = static_cast<uint32_t>(from_big_endian(bytes.substr(0, 2)));
        if (bytes.size() < size_t{2} + node.weight) refuse_as_damaged();
        node.stored = bytes.substr(2, node.weight);
        bytes.remove_prefix(size_t{2} + node.weight);
    }
    if (node.level > kLevelsMost || node.count > kDocumentBytesMax) refuse_as_damaged();
    return &node;
}

void Pages::decode(Node& node) {
    if (node.page != 0) {
        auto record = prefix_.empty() ? std::nullopt : run_.elements.get(key_of(node.page));
        if (!record) refuse_as_damaged();
        node.stored = work_.keep(std::move(*record));
    }
    node.items.reserve(
        std::min({node.count, uint64_t{kItemsMost}, uint64_t{node.stored.size() / 3}}));
    uint64_t count = 0;
    for (std::string_view bytes = node.stored; !bytes.empty();) {
        Value item{.name = kv::take_text(bytes), .text = kv::take_text(bytes)};
        if (item.text.empty()) refuse_as_damaged();
        const bool is_page = item.is(Kind::Page);
        if (!node.items.empty() && is_page != node.has_pages()) refuse_as_damaged();
        if (item.kind() >= Kind::Array) item.node = decode_node(bytes, node, is_page);
        if (item.is(Kind::Object) && kv::take_varint(bytes) != 0) {
            item.node->index = decode_node(bytes, node, false);
            item.node->index->is_sorted = true;
        }
        count += is_page ? item.node->count : 1;
        work_.hold(sizeof item);
        node.items.push_back(item);
    }
    if (count != node.count) refuse_as_damaged();
    node.is_open = true;
}

std::vector<Value> Pages::paginate(const Node& node) {
    work_.spend(node.items.size() * kValueWork);
    std::vector<Value> pages;
    size_t weight = 0;
    for (const Value& item : node.items) {
        if (pages.empty() || weight + weight_of(item) > kWeightGoal ||
            pages.back().node->items.size() == kItemsGoal) {
            pages.push_back(work_.container(kPageText));
            pages.back().node->is_sorted = node.is_sorted;
            if (node.is_sorted) pages.back().name = item.name;
            weight = 0;
        }
        Node& page = *pages.back().node;
        page.items.push_back(item);
        page.count += item.is(Kind::Page) ? item.node->count : 1;
        if (!node.is_sorted) page.bytes += text_bytes(item);
        weight += weight_of(item);
    }
    return pages;
}

void Pages::release(Node& node) {
    if (node.page == 0) return;
    changes_.emplace_back(std::exchange(node.page, 0), Bytes());
    --count_;
}

void Pages::start_anew(Value root) {
    root.name = {};
    top_ = work_.container(kArrayText, {root}).node;
    prefix_ = {};
    count_ = last_number_ = 0;
    changes_.clear();
}

void Pages::write(Node& page) {
    wire::Writer out(std::max<size_t>(page.weight, kWeightGoal));
    encode_items(out, page);
    work_.spend(out.size() + page.items.size() * kValueWork);
    if (page.page != 0 && out.view() == page.stored) return;
    if (page.page == 0) {
        page.page = ++last_number_;
        ++count_;
    }
    changes_.emplace_back(page.page, out.take());
}

// Writes all that lies below the open node, which may be full afterwards.
void Pages::settle_items(Node& node) {
    if (!node.has_pages()) {
        for (const Value& item : node.items)
            if (item.node) settle_container(item);
        return weigh(node);
    }
    std::vector<Value> pages;
    for (const Value& reference : node.items) {
        Node& page = *reference.node;
        if (page.is_open) settle_items(page);
        if (!page.is_open || !is_full(page) || page.items.size() == 1) {
            pages.push_back(reference);
            continue;
        }
        std::ranges::copy(paginate(page), std::back_inserter(pages));
        release(page);
    }
    node.items = std::move(pages);
    weigh(node);
    for (const Value& reference : node.items)
        if (reference.node->is_open) write(*reference.node);
}

// Makes the node small enough to lie inside its parent.
void Pages::settle_root(Node& node) {
    if (!node.is_open) return;
    while (node.items.size() == 1 && node.has_pages()) {
        Node& only = *node.items[0].node;
        if (only.is_open) weigh(only);
        if (!only.is_open || only.weight > kWeightGoal) break;
        node.items = only.items;
        release(only);
    }
    settle_items(node);
    while (is_full(node)) {
        node.items = paginate(node);
        for (const Value& reference : node.items)
            write(*reference.node);
        weigh(node);
    }
}

void Pages::settle_container(const Value& container) {
    Node& node = *container.node;
    settle_root(node);
    if (container.is(Kind::Object) && node.has_pages() && !node.index) (*make_index_)(node);
    if (!node.index) return;
    settle_root(*node.index);
    const bool is_needed =
        !node.is_open || node.has_pages() || node.index->has_pages() || !node.index->is_open;
    if (!is_needed) node.index = nullptr;
}

void Pages::store(const std::function<void(Node&)>& make_index) {
    measure(*top_);
    if (top_->bytes - 1 > kDocumentBytesMax)
        refuse(
            "ERR nothing was done: the JSON document would be longer than 16000000 bytes; use "
            "several keys (document-bytes-max)");
    make_index_ = &make_index;
    settle_root(*top_);
    using kv::Collection;
    const bool keeps_pages = !prefix_.empty() && count_ > 0;
    Collection collection =
        keeps_pages ? Collection(run_, key_, kv::Type::Json)
                    : Collection::replacing(run_, key_, kv::Type::Json, Collection::Deadline::Kept);
    if (count_ > 0) {
        if (!keeps_pages) collection.spread();
        prefix_ = collection.prefix(kv::Space::Elements);
        for (auto& [page, record] : changes_)
            record.empty() ? run_.elements.remove(key_of(page))
                           : run_.elements.put(key_of(page), std::move(record));
    }
    wire::Writer content(size_t{top_->weight} + 32);
    content.varint(count_).varint(count_ > 0 ? last_number_ : 0);
    encode_inner(content, *top_);
    collection.store(content.view());
}

void Pages::remove_key() { run_.remove(key_); }

}  // namespace asterias::rejson
