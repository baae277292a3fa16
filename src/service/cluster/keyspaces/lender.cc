#include "service/cluster/keyspaces/lender.h"

#include <algorithm>

#include "core/catalogue/units.h"
#include "service/cluster/calls.h"
#include "service/cluster/home_shard.h"

namespace asterias::node {
namespace {

using catalogue::ShareOrder;
using catalogue::Sharer;
using catalogue::ShareReport;

constexpr Duration kSharesAnswerTime = milliseconds(500);
constexpr Duration kMeasuringPause = milliseconds(5), kMeasuringTime = milliseconds(500);
// Long enough for an election. After this time, a silent partition's size is guessed.
constexpr Duration kSilenceTimeout = seconds(2);
// The pause after a round is this multiple of the round's duration, which limits CPU use.
constexpr int kRoundPauses = 4;
constexpr Duration kRoundPauseLeast = milliseconds(1), kRoundPauseMax = milliseconds(100);

void write_size(wire::Writer& out, int64_t size) {
    out.varint(static_cast<uint64_t>(std::max<int64_t>(size, 0)));
}

int64_t read_size(wire::Reader& in) {
    return static_cast<int64_t>(std::min<uint64_t>(in.varint(), uint64_t{1} << 52));
}

// Encodes each partition's share of the size limit. Answers to claims stay on this node.
Bytes encode_share_orders(KeyspaceId owner, const std::vector<ShareOrder>& orders) {
    wire::Writer out;
    out.varint(owner.value);
    for (const ShareOrder& order : orders)
        if (!order.claim) write_size(out.varint(order.group.value).u8(order.evicts), order.allowed);
    return out.take();
}

void write_share(wire::Writer& out, const ShareReport& r) {
    out.varint(r.group.value).varint(r.term.value).u8(r.is_counting);
    out.varint(r.measurements_begun).varint(r.measurements_ended);
    for (const int64_t size : {r.bytes, r.allowed, r.needed, r.claimed, r.prepared})
        write_size(out, size);
}

ShareReport read_share(wire::Reader& in) {
    ShareReport r{GroupId(in.varint()), Term(in.varint())};
    r.is_counting = in.u8() != 0;
    r.measurements_begun = in.varint();
    r.measurements_ended = in.varint();
    for (int64_t* size : {&r.bytes, &r.allowed, &r.needed, &r.claimed, &r.prepared})
        *size = read_size(in);
    return r;
}

bool has_measured(const ShareReport& first, const ShareReport& last) {
    return last.measurements_ended >=
           (first.term == last.term ? std::min(first.measurements_begun, last.measurements_begun)
                                    : last.measurements_begun);
}

}  // namespace

Lender::Lender(ClusterAccess& access, Registry& registry)
    : access_(access),
      rounds_(registry.counter("asterias_keyspace_share_rounds_total",
                               "Times that this node asked all partitions of a keyspace for their "
                               "sizes, because a partition needed a larger share of bytes-max.")) {}

void Lender::on_claim(GroupId group) {
    const CataloguePtr known = access_.catalogue();
    const catalogue::Keyspace* part = known->of(group);
    if (!part) return;
    const KeyspaceId owner = limit_owner(*known, *part).id;
    if (is_wanted_.insert_or_assign(owner, true).second)
        access_.scope().spawn("node.lend", lend(owner));
}

port::Task<> Lender::lend(KeyspaceId owner) {
    while (!access_.closing() && std::exchange(is_wanted_[owner], false)) {
        const Instant began = access_.now();
        co_await run_round(owner);
        co_await access_.pause(std::clamp<Duration>(kRoundPauses * (access_.now() - began),
                                                    kRoundPauseLeast, kRoundPauseMax));
    }
    is_wanted_.erase(owner);
    const auto is_gone = [this](const auto& one) { return !access_.catalogue()->of(one.first); };
    std::erase_if(last_sizes_, is_gone);
    std::erase_if(silent_since_, is_gone);
}

port::Task<> Lender::run_round(KeyspaceId owner) {
    rounds_.add();
    const Reports claims = co_await exchange_here(owner, {});
    const Reports first = co_await exchange(owner, {});
    const Instant deadline = access_.now() + kMeasuringTime;
    const catalogue::Settings settings = access_.catalogue()->settings_of(owner);
    const auto limit = static_cast<int64_t>(settings.bytes_max);
    std::vector<Sharer> sharers = sharers_of(owner, claims, first, first);
    // Wait for new measurements, so that data deleted before this round does not count as used.
    const auto is_measuring = [&first](const Sharer& s) {
        const auto before = first.find(s.report.group);
        return before != first.end() && !has_measured(before->second, s.report);
    };
    while (exceeds(limit, sharers) && std::ranges::any_of(sharers, is_measuring) &&
           access_.now() < deadline && !access_.closing()) {
        co_await access_.pause(kMeasuringPause);
        const Reports last = co_await exchange(owner, {});
        sharers = sharers_of(owner, claims, first, last);
    }
    if (!limit || sharers.empty() || access_.catalogue()->settings_of(owner) != settings) co_return;
    const auto is_awaited = [this](const Sharer& s) {
        const auto silent = silent_since_.find(s.report.group);
        return s.report.is_counting ||
               (silent != silent_since_.end() && access_.now() < silent->second + kSilenceTimeout);
    };
    if (settings.evict ? exceeds(limit, sharers) && std::ranges::any_of(sharers, is_measuring)
                       : std::ranges::any_of(sharers, is_awaited)) {
        is_wanted_[owner] = true;
        co_return;
    }
    const Orders orders = share_out(limit, settings.evict, sharers);
    const auto is_for_others = [&claims](const ShareOrder& o) { return !claims.contains(o.group); };
    if (std::ranges::any_of(orders, is_for_others))
        co_await exchange(owner, orders);
    else
        co_await exchange_here(owner, orders);
}

std::vector<Sharer> Lender::sharers_of(KeyspaceId owner, const Reports& claims,
                                       const Reports& first, const Reports& last) {
    const CataloguePtr known = access_.catalogue();
    const auto limit = static_cast<int64_t>(known->settings_of(owner).bytes_max);
    const bool evicts = known->settings_of(owner).evict;
    std::vector<Sharer> sharers;
    for (const auto& [group, slots] : groups_under_limit(*known, owner)) {
        const auto now = last.find(group), before = first.find(group), own = claims.find(group);
        if (now == last.end()) {
            const int64_t even = catalogue::even_share(limit, slots);
            // With eviction on, the guess is 0, so that no key is evicted because of a guess.
            const int64_t guess = evicts ? 0 : last_sizes_.try_emplace(group, even).first->second;
            silent_since_.try_emplace(group, access_.now());
            sharers.push_back({slots, {.group = group, .bytes = guess}, false});
            continue;
        }
        const ShareReport& report = now->second;
        last_sizes_[group] = report.bytes;
        silent_since_.erase(group);
        sharers.push_back(
            {slots, report, has_measured(before == first.end() ? report : before->second, report),
             report.claim && own != claims.end() && own->second.claim == report.claim});
    }
    return sharers;
}

port::Task<Lender::Reports> Lender::exchange_here(KeyspaceId owner, Orders orders) {
    std::vector<GroupId> groups;
    for (const catalogue::Limited& limited : groups_under_limit(*access_.catalogue(), owner))
        groups.push_back(limited.group);
    std::ranges::sort(orders, {}, &ShareOrder::group);
    Reports reports;
    co_await visit_replicas(access_.first(), std::move(groups), [&](replica::Replica& held) {
        for (const ShareOrder& order :
             std::ranges::equal_range(orders, held.group(), {}, &ShareOrder::group))
            held.take_share(order);
        if (const auto report = held.share()) reports[held.group()] = *report;
    });
    co_return reports;
}

port::Task<Lender::Reports> Lender::exchange(KeyspaceId owner, Orders orders) {
    auto others = co_await access_.reachable();
    std::erase_if(others, [this](const auto& member) { return member.node == access_.self(); });
    const auto answers = co_await access_.call_all(
        std::move(others), kShares, encode_share_orders(owner, orders), kSharesAnswerTime);
    Reports reports = co_await exchange_here(owner, std::move(orders));
    for (const Result<Bytes>& answer : answers)
        for (wire::Reader in(answer.value_or(Bytes())); in.ok() && !in.at_end();)
            if (const ShareReport report = read_share(in); in.ok())
                if (ShareReport& newest = reports[report.group]; report.term >= newest.term)
                    newest = report;
    co_return reports;
}

port::Task<Result<Bytes>> Lender::answer(Bytes payload) {
    wire::Reader in(payload);
    const KeyspaceId owner(in.varint());
    Orders orders;
    while (in.ok() && !in.at_end()) {
        ShareOrder& order = orders.emplace_back(GroupId(in.varint()));
        order.evicts = in.u8() != 0;
        order.allowed = read_size(in);
    }
    if (!in.ok()) co_return fail(Errc::Corrupt, "orders for shares");
    const Reports reports = co_await exchange_here(owner, std::move(orders));
    wire::Writer out;
    for (const auto& [group, report] : reports)
        write_share(out, report);
    co_return out.take();
}

}  // namespace asterias::node
