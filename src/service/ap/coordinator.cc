#include "service/ap/coordinator.h"

#include <cmath>
#include <set>

#include "core/catalogue/pause.h"
#include "core/catalogue/regions.h"
#include "core/site/phase.h"
#include "core/store/evaluation.h"
#include "core/store/span.h"
#include "facet/ap/cell.h"
#include "facet/ap/rules.h"
#include "service/ap/exchange.h"
#include "wire/errors/kinds.h"
#include "wire/members.h"

namespace asterias::ap {
namespace {

// The cells of a ring as the items of a backup, and back (docs/internals/formats/backup.md).
// Neither direction keeps any state in the node.
//
// 1. A page has each cell as all copies that can be reached have it together, hints included. It
//    is refused unless an owner of every segment is among these copies.
// 2. Tombstones and expired keys are left out. A key comes before its elements, on each page.
// 3. A load is acknowledged when all holders have merged it, and may be repeated.
// Threading: one shard. The references outlive the tasks.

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
        WIRE_FIELDS(key, element)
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

// Replies as kv::ViewStep::Read, with the log index 0, and then the nodes that were not asked.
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

// `encoded` begins with a key. Replies OK, or an error.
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

constexpr std::string_view kKeysAway =
    "CLUSTERDOWN nothing was done: so many nodes cannot be reached that some keys of a keyspace of "
    "the mode ap have no copy on the others. Run asterias why to see which";
constexpr std::string_view kFlushCutShort =
    "UNKNOWN a keyspace of the mode ap was emptied in part, because a copy stopped answering. Send "
    "the command again";

port::Task<Reply> flush_copies(Links& links, Copies copies, uint64_t database) {
    std::vector<Bytes> places(copies.size());
    while (!copies.empty()) {
        Links::Questions questions;
        for (size_t i = 0; i < copies.size(); ++i)
            questions.emplace_back(
                copies[i],
                Links::prepare({.verb = Verb::Flush, .from = places[i], .number = database},
                               Call::Shrink));
        const auto heard = co_await links.ask(questions, links.now() + kOrderTime);
        copies.clear();
        places.clear();
        for (size_t i = 0; i < heard.size(); ++i) {
            if (!heard[i].report) co_return Reply::error(kFlushCutShort);
            if (heard[i].report->stop != Stop::More) continue;
            copies.push_back(questions[i].first);
            places.push_back(heard[i].report->next);
        }
    }
    co_return Reply::ok();
}

Reply joined_keys(const std::vector<Heard>& heard, bool scans) {
    Reply next;
    std::set<Bytes> keys;
    for (const Heard& one : heard) {
        const Reply& own = scans ? one.reply.items[0] : next;
        if (own.kind == Reply::Kind::Bulk &&
            (next.kind == Reply::Kind::Nil || own.text < next.text))
            next = own;
        for (const Reply& key : scans ? one.reply.items[1].items : one.reply.items)
            keys.insert(key.text);
    }
    Reply list = Reply::list();
    for (const Bytes& key : keys)
        if (next.kind == Reply::Kind::Nil || key < next.text)
            list.items.push_back(Reply::bulk(key));
    return scans ? Reply{Reply::Kind::Array, 0, {}, {std::move(next), std::move(list)}} : list;
}

// `scale` makes the keys of the keyspace of the keys in the copies that have answered.
Reply joined_counts(const kv::Command& command, const std::vector<Heard>& heard, double scale) {
    const auto scaled = [scale](int64_t sum) {
        return Reply::number(std::llround(static_cast<double>(sum) * scale));
    };
    int64_t keys = 0;
    Reply any;
    std::map<int64_t, std::pair<int64_t, int64_t>> databases;
    for (const Heard& one : heard) {
        const std::vector<Reply>& items = one.reply.items;
        const bool is_random = command.op == kv::Op::RandomKey;
        keys += is_random ? items[0].integer : one.reply.integer;
        if (is_random && items[1].kind == Reply::Kind::Bulk) any = items[1];
        for (size_t i = 0; i + 2 < items.size(); i += 3) {
            databases[items[i].integer].first += items[i + 1].integer;
            databases[items[i].integer].second += items[i + 2].integer;
        }
    }
    if (command.op == kv::Op::RandomKey) return {Reply::Kind::Array, 0, {}, {scaled(keys), any}};
    if (command.number == 0) return scaled(keys);
    databases.erase(kCopyDatabase);
    Reply figures = Reply::list();
    for (const auto& [database, sums] : databases)
        figures.items.insert(figures.items.end(),
                             {Reply::number(database), scaled(sums.first), scaled(sums.second)});
    return figures;
}

constexpr size_t kChainsMax = 200'000;

// Combines the per-key outcomes of a multi-key command into one reply.
class Joined {
public:
    Joined(const kv::Command& command, execute::Completion done)
        : op_(command.op),
          writes_(command.is_write()),
          replies_(command.keys.size()),
          left_(command.keys.size()),
          done_(std::move(done)) {}

    void take(size_t at, execute::Outcome outcome) {
        const execute::Evidence& part = outcome.evidence;
        if (left_ == replies_.size()) evidence_ = part;
        if (part.group != evidence_.group) evidence_.group = {};
        evidence_.index = std::max(evidence_.index, part.index);
        evidence_.copies = std::min(evidence_.copies, part.copies);
        evidence_.is_strict &= part.is_strict;
        evidence_.durable &= part.durable;
        bytes_ += outcome.reply.content_bytes();
        if (bytes_ > kv::kReplyBytesMax) outcome.reply = Reply::error(kv::kReplyTooLong);
        replies_[at] = std::move(outcome.reply);
        if (--left_ == 0) done_({reply(), evidence_});
    }

private:
    Reply reply() {
        const auto failed = std::ranges::find(replies_, Reply::Kind::Error, &Reply::kind);
        if (failed != replies_.end()) {
            const bool is_alike = std::ranges::count(replies_, *failed) == std::ssize(replies_);
            if (!writes_ || is_alike || errors::is(*failed, errors::Unknown)) return *failed;
            return {Reply::Kind::Error,
                    0,
                    Bytes::copy("UNKNOWN some of the keys may have been written. For another: " +
                                failed->text.str()),
                    {}};
        }
        Reply all = op_ == kv::Op::MGet   ? Reply::list()
                    : op_ == kv::Op::MSet ? Reply::ok()
                                          : Reply::number(0);
        for (Reply& one : replies_) {
            all.integer += one.integer;
            std::ranges::move(one.items, std::back_inserter(all.items));
        }
        return all;
    }

    const kv::Op op_;
    const bool writes_;
    std::vector<Reply> replies_;
    size_t left_, bytes_ = 0;
    execute::Evidence evidence_;
    execute::Completion done_;
};

}  // namespace

port::Task<Reply> run_on_all_keys(Links& links, ViewPtr view, kv::Command command,
                                  Instant deadline) {
    const Placement& placement = *view->placement;
    const size_t members = placement.present().size(), owners = placement.owners(0).size();
    const bool flushes = command.op == kv::Op::Flush;
    while (!links.is_closed() && links.now() < deadline) {
        Copies copies = placement.present();
        std::erase_if(copies, [&links](const RingCopy* copy) { return !links.can_reach(copy); });
        // The owners of a key lie in several zones or regions, so many nodes of one may be away.
        const auto has_owner = [&](size_t segment) {
            return std::ranges::any_of(placement.owners(segment), [&copies](const RingCopy* owner) {
                return is_among(copies, owner);
            });
        };
        if (members - copies.size() >= owners &&
            (flushes ||
             !std::ranges::all_of(std::views::iota(size_t{0}, size_t{kSegments}), has_owner)))
            co_return Reply::error(kKeysAway);
        if (flushes) {
            for (const RingCopy& copy : placement.ring().copies)
                if (!is_among(copies, &copy) && links.can_reach(&copy)) copies.push_back(&copy);
            const auto databases = kv::flushed_databases(command.database, command.number);
            for (const auto database : databases) {
                Reply reply =
                    co_await flush_copies(links, copies, database.value_or(kCopyDatabase));
                if (reply.kind == Reply::Kind::Error || database == databases.back())
                    co_return reply;
            }
        }
        const auto heard = co_await links.ask_plainly(copies, command, deadline);
        const auto failed = std::ranges::find(heard, Reply::Kind::Error,
                                              [](const Heard& one) { return one.reply.kind; });
        if (failed != heard.end() && !failed->is_unavailable() && !failed->is_in_doubt())
            co_return failed->reply;
        if (failed != heard.end()) continue;
        if (command.op == kv::Op::Scan || command.op == kv::Op::Keys)
            co_return joined_keys(heard, command.op == kv::Op::Scan);
        co_return joined_counts(
            command, heard,
            static_cast<double>(members) / static_cast<double>(copies.size() * owners));
    }
    co_return Reply::error(execute::kTooSlow);
}

Coordinator::Coordinator(port::Shard& shard, router::Router& router, port::Scope& scope,
                         NodeId self, Links::PresenceOf presence_of, Registry& registry)
    : shard_(shard),
      scope_(scope),
      self_(self),
      figures_(registry),
      links_(shard, router, std::move(presence_of)) {}

void Coordinator::set_catalogue(const catalogue::Catalogue& catalogue) {
    const catalogue::Member* own = catalogue.find(self_);
    std::map<KeyspaceId, ViewPtr> views;
    for (const catalogue::Keyspace& k : catalogue.keyspaces) {
        if (k.settings.mode != dial::Mode::Ap) continue;
        const ViewPtr before = view_of(k.id);
        PlacementPtr placement = before && before->placement->ring() == k.ring
                                     ? before->placement
                                     : std::make_shared<const Placement>(k.ring);
        views[k.id] = std::make_shared<const View>(
            View{std::move(placement), k.settings.terms, self_, own ? ring_zone_of(*own) : "",
                 catalogue.generation, k.state == catalogue::State::Closing,
                 !site::takes_writes(site::phase_of(catalogue))});
    }
    views_ = std::move(views);
    paused_ms_ = pause_of(catalogue).transform([](const auto& pause) { return pause.clock_ms; });
    has_new_views_ = true;
}

ViewPtr Coordinator::view_of(KeyspaceId keyspace) const {
    const auto found = views_.find(keyspace);
    return found == views_.end() ? nullptr : found->second;
}

std::map<GroupId, CopyState> Coordinator::states() const {
    std::map<GroupId, CopyState> states;
    for (const auto& [group, upkeep] : upkeeps_)
        states[group] = upkeep.state();
    return states;
}

void Coordinator::look_at_copies() {
    constexpr Duration kLookPause = milliseconds(100);
    Copies copies;
    for (const auto& [keyspace, view] : views_) {
        if (view->placement->is_changing()) links_.expect_stale_copies();
        for (const RingCopy& copy : view->placement->ring().copies)
            copies.push_back(&copy);
    }
    const bool is_any_away = links_.look_at(copies);
    next_look_ = links_.now() + (is_any_away ? Duration() : kLookPause);
}

void Coordinator::tick() {
    links_.tick();
    if (links_.now() >= next_look_) look_at_copies();
    if (!std::exchange(has_new_views_, false) || links_.is_closed()) return;
    for (const auto& [keyspace, view] : views_)
        for (const RingCopy& copy : view->placement->ring().copies) {
            const GroupId group = copy.group();
            if (copy.node != self_ || group.value % shard_.shard_count() != shard_.id().value ||
                upkeeps_.contains(group) || view->is_read_only)
                continue;
            upkeeps_.try_emplace(
                group, links_, exchange_, figures_, group,
                [this, id = keyspace] { return view_of(id); }, shard_.entropy().next());
            scope_.spawn("ap.upkeep", keep_up(group));
        }
}

port::Task<> Coordinator::keep_up(GroupId copy) {
    co_await upkeeps_.at(copy).run();
    upkeeps_.erase(copy);
    has_new_views_ = true;  // the site may take writes again
}

void Coordinator::refuse(execute::Completion done, Reply error) {
    shard_.post([done = std::move(done), reply = std::move(error)]() mutable {
        done({std::move(reply), {}});
    });
}

void Coordinator::run(execute::Request request, execute::Completion done) {
    kv::Command& command = request.command;
    const ViewPtr view = view_of(command.keyspace);
    if (!view || links_.is_closed())
        return refuse(std::move(done), Reply::error(execute::kKeyspaceChanged));
    if (command.on_all_keys() || command.for_group())
        return scope_.spawn("ap.all_keys",
                            serve_all_keys(view, std::move(request), std::move(done)));
    if (command.keys.size() > kv::kKeysMax)
        return refuse(std::move(done), Reply::error(kv::kTooManyKeys));
    if (const auto refusal = refusal_of(command)) return refuse(std::move(done), *refusal);
    if (const auto text = refusal_of(*view, command, request.demand))
        return refuse(std::move(done), Reply::error(Bytes::copy(*text), errors::Plain));
    if (chains_.size() + command.keys.size() > kChainsMax)
        return refuse(std::move(done), Reply::error(execute::kBusy));
    if (command.keys.size() > 1 || command.op == kv::Op::MSet)
        return split(std::move(request), std::move(done));
    const KeyspaceId keyspace = command.keyspace;
    add(keyspace, request.stream,
        {std::move(command), std::move(request.demand.wish), links_.now() + request.remaining,
         std::move(done)});
}

void Coordinator::split(execute::Request request, execute::Completion done) {
    const kv::Command& whole = request.command;
    const auto joined = std::make_shared<Joined>(whole, std::move(done));
    for (size_t i = 0; i < whole.keys.size(); ++i) {
        kv::Command part{.op = whole.op, .database = whole.database, .keys = {whole.keys[i]}};
        if (whole.op == kv::Op::MSet) {
            part.op = kv::Op::Set;
            part.values = {whole.values[i]};
        }
        add(whole.keyspace, request.stream,
            {std::move(part), request.demand.wish, links_.now() + request.remaining,
             [joined, i](execute::Outcome outcome) { joined->take(i, std::move(outcome)); }});
    }
}

void Coordinator::add(KeyspaceId keyspace, execute::StreamId stream, Operation operation) {
    const kv::Command& main = main_of(operation.command);
    const auto [chain, is_new] =
        chains_.try_emplace({stream, key_id(main.database, main.keys[0].view())});
    operation.patience = operation.deadline - links_.now();
    chain->second.push_back(std::move(operation));
    if (is_new) scope_.spawn("ap.key", drive(keyspace, chain));
}

port::Task<> Coordinator::drive(KeyspaceId keyspace, Chains::iterator chain) {
    Operations& queue = chain->second;
    while (!queue.empty()) {
        if (ViewPtr view = view_of(keyspace)) {
            co_await quorums_.advance(std::move(view), chain->first.second, queue);
            continue;
        }
        refuse(std::move(queue.front().done), Reply::error(execute::kKeyspaceChanged));
        queue.pop_front();
    }
    chains_.erase(chain);
}

port::Task<> Coordinator::serve_all_keys(ViewPtr view, execute::Request request,
                                         execute::Completion done) {
    const kv::Command& command = request.command;
    const Instant deadline = links_.now() + request.remaining;
    const auto is_awaited = [this](const RingCopy& copy) { return links_.awaits(&copy); };
    for (Duration left = std::min(kTryingTime, request.remaining / 2);
         left > Duration() && std::ranges::any_of(view->placement->ring().copies, is_awaited);)
        left -= co_await links_.pause_for_awaited();
    const int64_t now_ms = paused_ms_.value_or(shard_.clock().wall().millis());
    auto work = command.op == kv::Op::Backup
                    ? read_for_backup(links_, view->placement, command.values[0], now_ms, deadline)
                : command.op == kv::Op::Restore
                    ? load_from_backup(exchange_, view->placement, command.values[0].suffix(1),
                                       now_ms, deadline)
                    : run_on_all_keys(links_, view, command, deadline);
    Reply reply = co_await std::move(work);
    shard_.post([done = std::move(done), reply = std::move(reply)]() mutable {
        done({std::move(reply), {.mode = dial::Mode::Ap}});
    });
}

}  // namespace asterias::ap
