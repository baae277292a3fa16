#include "service/ap/upkeep.h"

#include "base/mutant.h"

namespace asterias::ap {
namespace {

constexpr Duration kLookInterval = milliseconds(250);
// Between rounds while copies may differ, and otherwise.
constexpr Duration kBusyRest = milliseconds(250), kUsualRest = seconds(2);
constexpr Duration kTombstoneRest = seconds(10);

void to_digests(std::vector<Item>& cells) {
    for (Item& cell : cells)
        cell.mark = digest_of(cell.id, std::exchange(cell.state, {}));
}

}  // namespace

bool Upkeep::reaches_holders(size_t segment) const {
    return std::ranges::all_of(placement_->holders(segment), [this](const RingCopy* holder) {
        return std::ranges::count(state_.away, holder->node) == 0;
    });
}

bool Upkeep::look_again() {
    const ViewPtr view = look_();
    const RingCopy* own = view && !view->is_read_only ? view->placement->find(group_) : nullptr;
    if (!own) return std::exchange(own_, nullptr) != nullptr;
    std::vector<NodeId> away;
    for (const RingCopy& copy : view->placement->ring().copies)
        if (&copy != own && !links_.can_reach(&copy)) away.push_back(copy.node);
    if (view->placement == placement_ && away == state_.away) return false;
    placement_ = view->placement;
    own_ = own;
    state_.away = std::move(away);
    peers_ = placement_->present();
    std::erase_if(peers_, [this](const RingCopy* p) { return p == own_ || !links_.can_reach(p); });
    turns_.clear();
    state_.unequal = state_.peers = peers_.size();
    std::erase_if(compared_,
                  [this](GroupId one) { return !is_among(peers_, placement_->find(one)); });
    state_.uncompared = peers_.size() - compared_.size();
    tombstones_given_ = 0;
    foreign_ = Mask::of([this](size_t at) { return !is_among(placement_->holders(at), own_); });
    deliverable_ = Mask::of([this](size_t at) { return reaches_holders(at); });
    first_owned_ = Mask::of([this](size_t at) { return placement_->owners(at).front() == own_; });
    return true;
}

port::Task<> Upkeep::run() {
    for (bool has_changed = look_again(); own_ && !links_.is_closed();) {
        const Instant begun = links_.now();
        co_await sweep(own_, {});
        co_await deliver_hints();
        co_await hand_over(has_changed);
        co_await compare_with_next();
        co_await end_expired_keys();
        co_await end_tombstones();
        // At most half of the time goes to rounds, unless the ring or the network changes.
        const Instant next =
            links_.now() + std::max(links_.now() - begun, state_.unequal ? kBusyRest : kUsualRest);
        do {
            co_await links_.pause(kLookInterval);
            has_changed = look_again();
        } while (!has_changed && links_.now() < next && !links_.is_closed());
    }
}

port::Task<> Upkeep::sweep(const RingCopy* copy, std::vector<Item> keys) {
    Order order{.verb = Verb::Sweep, .items = std::move(keys)};
    for (bool has_more = true; has_more;) {
        const auto swept = co_await exchange_.ask(copy, order);
        has_more = swept && swept->stop == Stop::More;
        if (has_more)
            order.items.erase(
                order.items.begin(),
                order.items.begin() + std::min<ptrdiff_t>(static_cast<ptrdiff_t>(swept->number),
                                                          std::ssize(order.items)));
    }
}

port::Task<> Upkeep::end_expired_keys() {
    if (!state_.away.empty() || placement_->is_changing() || first_owned_.empty()) co_return;
    const Instant until = links_.now() + kUsualRest;  // the rest of the round has to go on
    Order order{.verb = Verb::Expired, .mask = first_owned_.bytes()};
    for (bool has_more = true; has_more && links_.now() < until;) {
        auto page = co_await exchange_.ask(own_, order);
        if (!page) co_return;
        has_more = page->stop == Stop::More;
        order.from = page->next;
        std::vector<Item> keys = std::move(page->items);
        if (keys.empty()) continue;
        const auto owned_by = [&](const RingCopy* copy) {
            std::vector<Item> owned = keys;
            std::erase_if(owned, [&](const Item& key) {
                return !is_among(placement_->owners(segment_of(key.id)), copy);
            });
            return owned;
        };
        Mask segments;
        for (const Item& key : keys)
            segments.add(segment_of(key.id));
        if (!co_await is_kept_for_none(segments)) co_return;
        for (const RingCopy* peer : peers_) {
            const Order asked{.verb = Verb::Agree, .items = owned_by(peer)};
            if (asked.items.empty()) continue;
            const auto agreed = co_await exchange_.ask(peer, asked);
            if (!agreed) co_return;
            std::erase_if(keys, [&](const Item& key) {
                return std::ranges::count(asked.items, key.id, &Item::id) >
                       std::ranges::count(agreed->items, key.id, &Item::id);
            });
        }
        for (const RingCopy* copy : placement_->present())
            if (auto owned = owned_by(copy); !owned.empty()) co_await sweep(copy, std::move(owned));
    }
}

port::Task<> Upkeep::deliver_hints() {
    Order order{.verb = Verb::Unsynced, .mask = deliverable_.bytes()};
    for (bool has_more = true; has_more;) {
        const Instant deadline = links_.now() + kOrderTime;
        auto page = co_await exchange_.ask(own_, order);
        if (!page) co_return;
        state_.unsynced = page->number;
        const bool is_empty = page->items.empty();
        const size_t delivered =
            co_await exchange_.synchronise(*placement_, own_, std::move(page->items), deadline);
        figures_.hints.add(delivered);
        has_more = page->stop == Stop::More && (is_empty || delivered > 0);
        order.from = page->next;
    }
}

// `to_any`: also if only some holders can be reached. The cells then stay for the others.
port::Task<> Upkeep::hand_over(bool to_any) {
    state_.keeps_hints = false;
    if (foreign_.empty()) co_return;
    Order order{.verb = Verb::Segments, .mask = foreign_.bytes()};
    const auto sums = co_await exchange_.ask(own_, order);
    if (!sums) co_return;
    state_.keeps_hints = !sums->items.empty();
    Mask segments;
    for (const Item& sum : sums->items)
        if (to_any || deliverable_.has(segment_of(sum.id))) segments.add(segment_of(sum.id));
    order = {.verb = Verb::Keys, .mask = segments.bytes()};
    for (bool has_more = !segments.empty(); has_more;) {
        auto page = co_await exchange_.ask(own_, order);
        if (!page) co_return;
        co_await hand_over_keys(std::move(page->items));
        has_more = page->stop == Stop::More;
        order.from = page->next;
    }
}

port::Task<> Upkeep::hand_over_keys(std::vector<Item> keys) {
    Order fetch{.verb = Verb::Fetch};
    for (std::span<Item> left = keys; !left.empty();) {
        // A later ring may have made this copy a holder again.
        const ViewPtr view = look_();
        if (!view || view->placement != placement_) co_return;
        const auto next = left.first(std::min(left.size(), kPageCells));
        fetch.items.assign(next.begin(), next.end());
        const Instant deadline = links_.now() + kOrderTime;
        auto page = co_await exchange_.ask(own_, fetch);
        if (!page) co_return;
        left = left.subspan(std::min<size_t>(page->number, left.size()));
        fetch.from = page->next;
        Order drop{.verb = Verb::Drop, .generation = view->generation};
        drop.items = co_await exchange_.give(*placement_, own_, Verb::Merge, std::move(page->items),
                                             deadline, view->generation);
        if (drop.items.empty()) continue;
        to_digests(drop.items);
        const auto dropped = co_await exchange_.ask(own_, std::move(drop));
        if (dropped) figures_.hints.add(dropped->number);
    }
}

port::Task<> Upkeep::compare_with_next() {
    if (peers_.empty()) co_return;
    if (turns_.empty()) {
        turns_ = peers_;
        random_.shuffle(turns_);
    }
    const RingCopy* const peer = turns_.back();
    turns_.pop_back();
    const Mask shared = Mask::of([&](size_t segment) {
        const Copies& owners = placement_->owners(segment);
        return is_among(owners, own_) && is_among(owners, peer);
    });
    const auto news = co_await exchange_.compare(own_, peer, shared, Exchange::Way::Both);
    if (news) state_.uncompared -= compared_.insert(peer->group()).second;
    if (news == 0u)
        state_.unequal -= state_.unequal > 0;
    else
        state_.unequal = peers_.size();
}

port::Task<bool> Upkeep::is_kept_for_none(Mask segments) {
    for (const RingCopy& copy : placement_->ring().copies) {
        const Mask foreign = Mask::of([&](size_t segment) {
            return segments.has(segment) && !is_among(placement_->owners(segment), &copy);
        });
        if (foreign.empty()) continue;
        Order order{.verb = Verb::Branches, .mask = foreign.bytes()};
        const auto sums = co_await exchange_.ask(&copy, std::move(order));
        if (!sums || !sums->items.empty()) co_return false;
    }
    co_return true;
}

port::Task<std::optional<size_t>> Upkeep::give_tombstones(Mask segments, Verb verb,
                                                          uint64_t& until) {
    size_t count = 0;
    Order order{.verb = Verb::Tombstones, .mask = segments.bytes(), .number = until};
    for (bool has_more = true; has_more;) {
        const Instant deadline = links_.now() + kOrderTime;
        auto page = co_await exchange_.ask(own_, order);
        if (!page) co_return std::nullopt;
        if (!until) order.number = until = page->number;
        has_more = page->stop == Stop::More;
        order.from = page->next;
        if (page->items.empty()) continue;
        if (verb == Verb::Drop) to_digests(page->items);
        Order own{.verb = verb};
        own.items = co_await exchange_.give(*placement_, own_, verb, page->items, deadline);
        if (MUTANT(ap_tombstone_ends_without_all)) own.items = page->items;
        if (own.items.size() < page->items.size()) co_return std::nullopt;
        count += own.items.size();
        if (verb == Verb::Drop) co_await exchange_.ask(own_, std::move(own));
    }
    co_return count;
}

port::Task<> Upkeep::end_tombstones() {
    if (uint64_t now = 0; MUTANT(ap_tombstone_ends_without_all) && !state_.away.empty())
        co_await give_tombstones(first_owned_, Verb::Drop, now);
    if (links_.now() < tombstones_due_ || !state_.away.empty() || placement_->is_changing() ||
        first_owned_.empty())
        co_return;
    if (uint64_t until = std::exchange(tombstones_given_, 0)) {
        if (co_await is_kept_for_none(first_owned_)) {
            const auto purged = co_await give_tombstones(first_owned_, Verb::Drop, until);
            figures_.purged.add(purged.value_or(0));
        }
    }
    uint64_t until = 0;
    const auto given = co_await give_tombstones(first_owned_, Verb::Merge, until);
    if (given > 0u && co_await is_kept_for_none(first_owned_)) tombstones_given_ = until;
    tombstones_due_ = links_.now() + (tombstones_given_ ? kTombstoneGrace : kTombstoneRest);
}

}  // namespace asterias::ap
