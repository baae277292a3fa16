#include "service/ap/backup.h"

#include <set>

#include "facet/ap/cell.h"

namespace asterias::ap {
namespace {

using kv::Reply;

constexpr size_t kSavedPageBytes = 256 * 1024;
constexpr std::string_view kCopyFellSilent =
    "TRYAGAIN nothing was done: a copy of this keyspace stopped answering";
constexpr std::string_view kHolderAway =
    "CLUSTERDOWN a copy of this keyspace does not take its keys. Run asterias why";
constexpr std::string_view kBadCursor = "ERR invalid cursor";
constexpr std::string_view kBadCell =
    "ERR nothing was done: an item is forged or damaged; restore another backup";

Reply error_of(const std::string& text) { return {Reply::Kind::Error, 0, Bytes::copy(text), {}}; }

std::string nodes_without(const Placement& placement, const Copies& asked) {
    std::string names;
    for (const RingCopy* copy : placement.present())
        if (!is_among(asked, copy))
            names += (names.empty() ? "node " : ", node ") + to_string(copy->node);
    return names;
}

bool has_owner_of_each(const Placement& placement, const Copies& asked) {
    for (size_t segment = 0; segment < kSegments; ++segment)
        if (std::ranges::find_first_of(placement.owners(segment), asked) ==
            placement.owners(segment).end())
            return false;
    return true;
}

// Reads the cells behind a place from several copies, and writes their union as items.
class SavedPage {
public:
    // A cursor has the key at which to go on, and the element if it is within that key.
    struct PageCursor {
        Bytes key{}, element{};
        auto fields(this auto& m) { return std::tie(m.key, m.element); }
    };

    SavedPage(Links& links, Copies copies, int64_t now_ms, Instant deadline)
        : links_(links), copies_(std::move(copies)), now_ms_(now_ms), deadline_(deadline) {}

    // Returns the next cursor, which is empty at the end. Nothing if a copy has failed.
    port::Task<std::optional<Bytes>> read(PageCursor from) {
        Order list{.verb = Verb::Keys, .from = from.key};
        list.mask = Mask::of([](size_t) { return true; }).bytes();
        const auto listed = co_await ask_all(std::move(list));
        if (!listed) co_return std::nullopt;
        std::optional<Bytes> end;
        std::set<Bytes> keys;
        for (const Report& page : *listed) {
            if (page.stop == Stop::More && (!end || page.next < *end)) end = page.next;
            for (const Item& key : page.items)
                keys.insert(key.id);
        }
        if (end) keys.erase(keys.lower_bound(*end), keys.end());
        while (!keys.empty() && items_.size() + passed_bytes_ < kSavedPageBytes)
            if (!co_await fetch(keys, from.element)) co_return std::nullopt;
        if (keys.empty() && !end) co_return Bytes();
        co_return members::encode(PageCursor{keys.empty() ? *end : *keys.begin(), from.element});
    }
    Bytes take_items() { return items_.take(); }

private:
    port::Task<std::optional<std::vector<Report>>> ask_all(Order order) {
        const Links::Sent sent = Links::prepare(order);
        Links::Questions questions;
        questions.reserve(copies_.size());
        for (const RingCopy* copy : copies_)
            questions.emplace_back(copy, sent);
        auto heard = co_await links_.ask(std::move(questions), deadline_);
        std::vector<Report> reports;
        for (Heard& one : heard) {
            if (!one.report) co_return std::nullopt;
            reports.push_back(std::move(*one.report));
        }
        co_return reports;
    }

    // Saves cells as far as all copies have sent them, and moves `keys` and `element` there. The
    // caller awaits the task, so these outlive it.
    port::Task<bool> fetch(std::set<Bytes>& keys, Bytes& element) {
        Order order{.verb = Verb::Fetch, .from = element};
        for (auto key = keys.begin(); key != keys.end() && order.items.size() < kPageCells; ++key)
            order.items.push_back({*key});
        const auto pages = co_await ask_all(order);
        if (!pages) co_return false;
        Bytes end = bucket_id(order.items.back().id, kHeadBucket);
        for (const Report& page : *pages)
            if (page.number < order.items.size())
                end = std::min(end, std::max(order.items[page.number].id, page.next));
        std::map<Bytes, Cell> cells;
        for (const Report& page : *pages)
            for (const Item& item : page.items) {
                if (item.id >= end) break;
                const auto cell = decode_cell(item.state);
                if (!cell) co_return false;
                cells[item.id].merge(*cell);
            }
        remove_expired(cells, now_ms_);
        save(cells);
        const bool is_at_end = end == bucket_id(key_of(end), kHeadBucket);
        keys.erase(keys.begin(), keys.lower_bound(is_at_end ? end : key_of(end)));
        element = std::move(end);
        co_return true;
    }

    void save(const std::map<Bytes, Cell>& cells) {
        for (const auto& [id, cell] : cells)
            if (!cell.has_value()) passed_bytes_ += id.size();
        for (const kv::Item& item : items_of(cells, saved_key_))
            kv::encode(items_, item);
    }

    Links& links_;
    const Copies copies_;
    const int64_t now_ms_;
    const Instant deadline_;
    wire::Writer items_;
    size_t passed_bytes_ = 0;
    Bytes saved_key_;
};

// The cells of these items, in pages that each have the head of their first key. Nothing if an item
// is not one that SavedPage writes.
std::optional<std::vector<std::vector<Item>>> pages_of(const std::vector<kv::Item>& items,
                                                       int64_t now_ms) {
    std::vector<std::vector<Item>> pages(1);
    Item head;
    bool is_expired = false;
    for (const kv::Item& item : items) {
        Item cell;
        if (item.space == kv::Space::Data) {
            const auto record = kv::decode_record(item.value);
            if (!record || item.database() == kCopyDatabase ||
                item.user_key().size() > kv::kKeyBytesMax)
                return std::nullopt;
            cell = head = {key_id(item.database(), item.user_key()), record->value};
            is_expired = record->expiry_ms && record->expiry_ms <= now_ms;
        } else {
            const auto kind = static_cast<Kind>(item.key[0]);
            if (item.space != kv::Space::Elements || head.id.empty() || kind < Kind::Hash ||
                kind > Kind::SortedSet || item.key.size() > 1 + kv::kKeyBytesMax)
                return std::nullopt;
            cell = {cell_id(head.id, kind, item.key.view().substr(1)), item.value};
        }
        if (!decode_cell(cell.state)) return std::nullopt;
        if (is_expired || cell.state.empty()) continue;
        if (pages.back().size() >= kPageCells) {
            pages.emplace_back();
            if (cell.id != head.id && !head.state.empty()) pages.back().push_back(head);
        }
        pages.back().push_back(std::move(cell));
    }
    return pages;
}

}  // namespace

port::Task<Reply> read_for_backup(Links& links, PlacementPtr placement, Bytes cursor,
                                  int64_t now_ms, Instant deadline) {
    const auto from = members::decode<SavedPage::PageCursor>(cursor);
    if (!from || (!from->key.empty() && from->key.size() < kSegmentBytes))
        co_return Reply::error(kBadCursor);
    Copies copies;
    for (const RingCopy& copy : placement->ring().copies)
        if (links.can_reach(&copy)) copies.push_back(&copy);
    const std::string away = nodes_without(*placement, copies);
    if (!away.empty() && !has_owner_of_each(*placement, copies))
        co_return error_of(
            "CLUSTERDOWN nothing was done: some keys may have no copy on the nodes that answer "
            "(missing: " +
            away + "). Run asterias why");
    SavedPage page(links, std::move(copies), now_ms, deadline);
    const Instant began = links.now();
    const auto next = co_await page.read(*from);
    if (!next) co_return Reply::error(kCopyFellSilent);
    Reply reply = Reply::list();
    reply.items = {Reply::bulk(*next), Reply::bulk(page.take_items()),
                   Reply::number((links.now() - began) / microseconds(1)), Reply::number(0),
                   Reply::bulk(Bytes::copy(away))};
    co_return reply;
}

port::Task<Reply> load_from_backup(Exchange& exchange, PlacementPtr placement, Bytes encoded,
                                   int64_t now_ms, Instant deadline) {
    const auto items = kv::decode_items(encoded);
    auto pages = items ? pages_of(*items, now_ms) : std::nullopt;
    if (!pages) co_return Reply::error(kBadCell);
    for (std::vector<Item>& page : *pages) {
        const size_t cells = page.size();
        if (cells == 0) continue;
        const auto given =
            co_await exchange.give(*placement, nullptr, Verb::Merge, std::move(page), deadline);
        if (given.size() < cells) co_return Reply::error(kHolderAway);
    }
    co_return Reply::ok();
}

}  // namespace asterias::ap
