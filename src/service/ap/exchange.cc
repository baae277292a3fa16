#include "service/ap/exchange.h"

namespace asterias::ap {
namespace {

// Calls `visit` for each id whose mark differs between the two sorted lists. An item is null if its
// list lacks the id. The walk stops before the id `end`, unless `end` is empty.
template <typename Visit>
void each_difference(const std::vector<Item>& ones, const std::vector<Item>& others,
                     const Bytes& end, Visit visit) {
    auto one = ones.begin(), other = others.begin();
    while (one != ones.end() || other != others.end()) {
        const bool has_one = one != ones.end() && (other == others.end() || one->id <= other->id);
        const bool has_other = other != others.end() && (one == ones.end() || other->id <= one->id);
        const Bytes& id = has_one ? one->id : other->id;
        if (!end.empty() && id >= end) return;
        if (!has_one || !has_other || one->mark != other->mark)
            visit(id, has_one ? &*one : nullptr, has_other ? &*other : nullptr);
        one += has_one;
        other += has_other;
    }
}

}  // namespace

Figures::Figures(Registry& registry)
    : sloppy_writes(registry.counter("asterias_ap_sloppy_writes_total",
                                     "Writes acknowledged by fewer than W owners of their key.")),
      read_repairs(
          registry.counter("asterias_ap_read_repairs_total",
                           "Reads that found a difference between the replicas of their key.")),
      hints(registry.counter(
          "asterias_ap_hints_total",
          "Cells that this node stored as hints for other replicas, and has delivered.")),
      repaired(registry.counter(
          "asterias_ap_repaired_total",
          "Cells that a comparison or a read copied to a replica that lacked them.")),
      repair_bytes(
          registry.counter("asterias_ap_repair_bytes_total",
                           "Bytes of the requests and replies with which this node compares and "
                           "repairs replicas, including its own.")),
      purged(registry.counter("asterias_ap_purged_total",
                              "Tombstones that this node has purged from all replicas.")) {}

void Exchange::count(const Links::Sent& order, const Heard& heard) {
    size_t bytes = order.order.size();
    if (heard.report)
        for (const Item& item : heard.report->items)
            bytes += item.id.size() + item.state.size() + sizeof item.mark + 4;
    figures_.repair_bytes.add(bytes);
}

port::Task<std::optional<Report>> Exchange::ask(const RingCopy* copy, Order order) {
    Heard heard = co_await links_.ask(copy, Links::prepare(order), links_.now() + kOrderTime);
    co_return std::move(heard.report);
}

port::Task<Exchange::Both> Exchange::ask_both(const RingCopy* one, const RingCopy* other,
                                              Order order) {
    const Links::Sent sent = Links::prepare(order);
    Links::Questions questions{{one, sent}, {other, sent}};
    auto heard = co_await links_.ask(std::move(questions), links_.now() + kOrderTime);
    for (const Heard& each : heard)
        count(sent, each);
    if (!heard[0].report || !heard[1].report) co_return std::nullopt;
    co_return std::pair(std::move(*heard[0].report), std::move(*heard[1].report));
}

port::Task<std::optional<uint64_t>> Exchange::transfer(const RingCopy* from, const RingCopy* to,
                                                       std::vector<Bytes> parts) {
    uint64_t news = 0;
    Order fetch{.verb = Verb::Fetch};
    for (size_t done = 0; done < parts.size();) {
        fetch.items.clear();
        for (size_t i = done; i < std::min(parts.size(), done + kPageCells); ++i)
            fetch.items.push_back({parts[i]});
        const Instant deadline = links_.now() + kOrderTime;
        const Links::Sent asked = Links::prepare(fetch);
        Heard page = co_await links_.ask(from, asked, deadline);
        count(asked, page);
        if (!page.report) co_return std::nullopt;
        done += page.report->number;
        fetch.from = page.report->next;
        if (page.report->items.empty()) continue;
        const Links::Sent merge =
            Links::prepare({.verb = Verb::Merge, .items = std::move(page.report->items)});
        const Heard merged = co_await links_.ask(to, merge, deadline);
        count(merge, merged);
        if (!merged.report) co_return std::nullopt;
        figures_.repaired.add(merged.report->number);
        news += merged.report->number;
    }
    co_return news;
}

port::Task<std::optional<std::vector<Bytes>>> Exchange::differing_buckets(const RingCopy* one,
                                                                          const RingCopy* other,
                                                                          Bytes key) {
    Order order{.verb = Verb::Buckets, .items = {{key}}};
    const Both sums = co_await ask_both(one, other, std::move(order));
    if (!sums) co_return std::nullopt;
    std::vector<Bytes> parts;
    each_difference(sums->first.items, sums->second.items, {}, [&](const Bytes& bucket, auto...) {
        parts.push_back(bucket_id(key, segment_of(bucket)));
    });
    co_return parts;
}

// Segments are compared twice, because a write in flight makes a segment differ briefly.
port::Task<std::optional<Mask>> Exchange::differing_segments(const RingCopy* one,
                                                             const RingCopy* other, Mask mask) {
    for (const Verb verb : {Verb::Branches, Verb::Segments, Verb::Segments}) {
        if (mask.empty()) break;
        Order order{.verb = verb, .mask = mask.bytes()};
        const Both sums = co_await ask_both(one, other, std::move(order));
        if (!sums) co_return std::nullopt;
        const size_t width = verb == Verb::Branches ? kSegmentsOfBranch : 1;
        Mask differing;
        each_difference(sums->first.items, sums->second.items, {}, [&](const Bytes& id, auto...) {
            for (size_t i = 0, first = segment_of(id) * width; i < width; ++i)
                if (mask.has(first + i)) differing.add(first + i);
        });
        mask = differing;
    }
    co_return mask;
}

port::Task<std::optional<uint64_t>> Exchange::compare(const RingCopy* one, const RingCopy* other,
                                                      Mask mask, Way way) {
    const auto segments = co_await differing_segments(one, other, mask);
    if (!segments) co_return std::nullopt;
    uint64_t news = 0;
    Order order{.verb = Verb::Keys, .mask = segments->bytes()};
    for (bool has_more = !segments->empty(); has_more;) {
        const Both sums = co_await ask_both(one, other, order);
        if (!sums) co_return std::nullopt;
        has_more = false;
        Bytes end;
        for (const Report* page : {&sums->first, &sums->second})
            if (page->stop == Stop::More && (!std::exchange(has_more, true) || page->next < end))
                end = page->next;
        std::vector<Bytes> out, back, large;
        each_difference(sums->first.items, sums->second.items, end,
                        [&](const Bytes& key, const Item* here, const Item* there) {
                            if (here && there && (!here->state.empty() || !there->state.empty()))
                                return large.push_back(key);
                            if (here) out.push_back(key);
                            if (there) back.push_back(key);
                        });
        for (const Bytes& key : large) {
            const auto buckets = co_await differing_buckets(one, other, key);
            if (!buckets) co_return std::nullopt;
            out.insert(out.end(), buckets->begin(), buckets->end());
            back.insert(back.end(), buckets->begin(), buckets->end());
        }
        if (way == Way::ToOther) back.clear();
        const auto given = co_await transfer(one, other, std::move(out));
        const auto taken = co_await transfer(other, one, std::move(back));
        if (!given || !taken) co_return std::nullopt;
        news += *given + *taken;
        order.from = end;
    }
    co_return news;
}

port::Task<std::vector<Item>> Exchange::give(const Placement& placement, const RingCopy* from,
                                             Verb verb, std::vector<Item> cells, Instant deadline,
                                             uint64_t generation) {
    std::map<KeyspaceId, Order> orders;
    for (const Item& cell : cells)
        for (const RingCopy* holder : placement.holders(segment_of(cell.id)))
            if (holder != from && links_.can_reach(holder))
                orders.try_emplace(holder->id, Order{.verb = verb, .generation = generation})
                    .first->second.items.push_back(cell);
    Links::Questions questions;
    for (const RingCopy& copy : placement.ring().copies)
        if (const auto order = orders.find(copy.id); order != orders.end())
            questions.emplace_back(&copy, Links::prepare(order->second));
    const auto heard = co_await links_.ask(questions, deadline);
    Copies done{from};
    for (size_t i = 0; i < heard.size(); ++i)
        if (heard[i].report) done.push_back(questions[i].first);
    std::erase_if(cells, [&](const Item& cell) {
        return !std::ranges::all_of(placement.holders(segment_of(cell.id)),
                                    [&done](const RingCopy* copy) { return is_among(done, copy); });
    });
    co_return cells;
}

port::Task<size_t> Exchange::synchronise(const Placement& placement, const RingCopy* copy,
                                         std::vector<Item> cells, Instant deadline) {
    Order confirm{.verb = Verb::Confirm};
    confirm.items = co_await give(placement, copy, Verb::Merge, std::move(cells), deadline);
    std::erase_if(confirm.items, [](const Item& cell) { return cell.mark == 0; });
    for (Item& cell : confirm.items)
        cell.state = {};
    const size_t count = confirm.items.size();
    if (count == 0) co_return 0;
    const auto confirmed = co_await ask(copy, std::move(confirm));
    co_return confirmed ? count : 0;
}

}  // namespace asterias::ap
