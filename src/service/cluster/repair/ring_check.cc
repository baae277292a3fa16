#include "service/cluster/repair/ring_check.h"

#include <algorithm>

#include "facet/ap/request_batch.h"
#include "service/ap/placement.h"
#include "service/cluster/health/modes.h"
#include "service/cluster/repair/verifier.h"
#include "wire/errors/kinds.h"

namespace asterias::node {
namespace {

using catalogue::RingCopy;

// The replicas compare each other every few seconds, so a lasting difference takes several rounds.
constexpr Duration kRingSettleTime = seconds(15), kRingLookPause = milliseconds(200);

class RingCheck {
public:
    RingCheck(ClusterAccess& access, Comparer& comparer, catalogue::Ring ring, ComparePace pace)
        : access_(access),
          comparer_(comparer),
          placement_(std::move(ring)),
          pace_(std::move(pace)) {}

    // `report` outlives the task.
    port::Task<> run(admin::VerifiedKeyspace& report) {
        std::string damage, trouble;
        for (const RingCopy* copy : placement_.present()) {
            const std::string node = "the replica on node " + to_string(copy->node);
            const auto wrong = co_await count_wrong_keys(copy, report);
            const bool is_faulty = wrong ? *wrong > 0 : wrong.error().code == Errc::Corrupt;
            (is_faulty ? report.faulty
             : wrong   ? report.sound
                       : report.absent)
                .push_back(copy->node.value);
            if (is_faulty)
                damage = node + " is damaged: " +
                         (wrong ? "the cells of " + std::to_string(*wrong) +
                                      " of its keys do not match their digests"
                                : short_reason(wrong.error().context));
            else if (!wrong)
                trouble = node + " could not be compared: " + short_reason(wrong.error().context);
        }
        if (damage.empty() && trouble.empty())
            if (const auto equal = co_await await_equal_owners(); !equal)
                trouble = equal.error().context;
        using Report = admin::VerifiedKeyspace;
        report.state = !damage.empty()   ? Report::kFaulty
                       : trouble.empty() ? Report::kEqual
                                         : Report::kIncomplete;
        report.what = damage.empty() ? trouble : damage;
    }

private:
    using Digests = std::map<Bytes, uint64_t>;  // by the IDs of keys or of segments

    // Errors: Corrupt (the replica cannot decode its records), Unavailable.
    port::Task<Result<ap::Report>> ask(const RingCopy* copy, ap::Order order) {
        kv::Command call = ap::call_of(ap::Call::Read, copy->id, {members::encode(order)});
        const auto outcome = co_await access_.ask(copy->group(), std::move(call));
        if (!outcome) co_return fail(Errc::Unavailable, "this node is stopping");
        const kv::Reply& reply = outcome->reply;
        if (reply.items.size() == 1)
            if (auto report = members::decode<ap::Report>(reply.items[0].text))
                co_return std::move(*report);
        co_return fail(errors::is(reply, errors::Internal) ? Errc::Corrupt : Errc::Unavailable,
                       reply.text.str());
    }

    static Bytes all_segments() {
        return ap::Mask::of([](size_t) { return true; }).bytes();
    }

    // Computes the digests of the keys from their cells. `report` outlives the task.
    port::Task<Result<Digests>> read_cells(const RingCopy* copy, std::vector<ap::Item> keys,
                                           admin::VerifiedKeyspace& report) {
        Digests digests, heads;
        ap::Order fetch{.verb = ap::Verb::Fetch};
        for (std::span<const ap::Item> left = keys; !left.empty();) {
            const auto next = left.first(std::min(left.size(), ap::kPageCells));
            fetch.items.assign(next.begin(), next.end());
            const Instant began = access_.now();
            const ap::Report page = CO_TRY(co_await ask(copy, fetch));
            uint64_t bytes = 0;
            for (const ap::Item& cell : page.items) {
                const Bytes key = ap::key_of(cell.id);
                const uint64_t digest = ap::digest_of(cell.id, cell.state);
                // Each page of a key repeats its head.
                if (cell.id != key || heads.emplace(key, digest).second) digests[key] += digest;
                bytes += cell.id.size() + cell.state.size();
            }
            report.records += page.items.size();
            report.bytes += bytes;
            left = left.subspan(std::min<size_t>(page.number, left.size()));
            fetch.from = page.next;
            if (!co_await comparer_.keep_pace(pace_, began, bytes))
                co_return fail(Errc::Cancelled, "the comparison was cancelled");
        }
        co_return digests;
    }

    // Returns false if the key was written since it was listed. No key gets an old digest again.
    port::Task<Result<bool>> is_unchanged(const RingCopy* copy, ap::Item key) {
        const ap::Order list{.verb = ap::Verb::Keys, .from = key.id, .mask = all_segments()};
        const ap::Report now = CO_TRY(co_await ask(copy, list));
        co_return !now.items.empty() && now.items[0].id == key.id && now.items[0].mark == key.mark;
    }

    // The amounts in `report`, which outlives the task, become those of the largest replica.
    port::Task<Result<size_t>> count_wrong_keys(const RingCopy* copy,
                                                admin::VerifiedKeyspace& report) {
        admin::VerifiedKeyspace read;
        size_t wrong = 0;
        ap::Order list{.verb = ap::Verb::Keys, .mask = all_segments()};
        for (bool has_more = true; has_more;) {
            const ap::Report page = CO_TRY(co_await ask(copy, list));
            auto digests = CO_TRY(co_await read_cells(copy, page.items, read));
            for (const ap::Item& key : page.items)
                if (digests[key.id] != key.mark) wrong += CO_TRY(co_await is_unchanged(copy, key));
            has_more = page.stop == ap::Stop::More;
            list.from = page.next;
        }
        report.records = std::max(report.records, read.records);
        report.bytes = std::max(report.bytes, read.bytes);
        co_return wrong;
    }

    // A write in flight makes a segment differ briefly, so each one has to be equal only once.
    port::Task<Result<void>> await_equal_owners() {
        std::vector<size_t> unequal;
        unequal.reserve(ap::kSegments);
        for (size_t segment = 0; segment < ap::kSegments; ++segment)
            unequal.push_back(segment);
        const ap::Order order{.verb = ap::Verb::Segments, .mask = all_segments()};
        const ap::Copies& copies = placement_.present();
        for (const Instant until = access_.now() + kRingSettleTime;;) {
            std::vector<port::Task<Result<ap::Report>>> questions;
            questions.reserve(copies.size());
            for (const RingCopy* copy : copies)
                questions.push_back(ask(copy, order));
            auto answers = co_await access_.run_all(std::move(questions));
            std::map<KeyspaceId, Digests> sums;
            for (size_t i = 0; i < copies.size(); ++i) {
                const ap::Report report = CO_TRY(std::move(answers[i]));
                for (const ap::Item& sum : report.items)
                    sums[copies[i]->id][sum.id] = sum.mark;
            }
            std::erase_if(unequal, [&](size_t segment) {
                const ap::Copies& owners = placement_.owners(segment);
                const Bytes id = ap::segment_id(segment);
                return std::ranges::all_of(owners, [&](const RingCopy* owner) {
                    return sums[owner->id][id] == sums[owners.front()->id][id];
                });
            });
            if (unequal.empty()) co_return Result<void>();
            if (access_.now() >= until || !pace_())
                co_return fail(Errc::Unavailable,
                               "the replicas differ in " + std::to_string(unequal.size()) + " of " +
                                   std::to_string(ap::kSegments) +
                                   " segments of the keys. They may still be exchanging writes, "
                                   "so run asterias verify again later");
            co_await access_.pause(kRingLookPause);
        }
    }

    ClusterAccess& access_;
    Comparer& comparer_;
    const ap::Placement placement_;
    const ComparePace pace_;
};

}  // namespace

port::Task<admin::VerifiedKeyspace> verify_ring(ClusterAccess& access, Comparer& comparer,
                                                GroupId group, ComparePace pace) {
    using Report = admin::VerifiedKeyspace;
    const CataloguePtr known = access.catalogue();
    Report report{.keyspace = keyspace_name(*known, group),
                  .state = std::string(Report::kIncomplete),
                  .what = "its replicas are still being created"};
    const catalogue::Ring& ring = ring_keyspace_of(*known, group)->ring;
    if (ring.owners == 0) co_return report;
    RingCheck check(access, comparer, ring, std::move(pace));
    co_await check.run(report);
    if (!report.faulty.empty()) {
        const Doubt doubt{group,
                          NodeId(report.faulty.back()),
                          {},
                          report.what,
                          "See docs/operate/recover.md, A replica of an ap keyspace is damaged."};
        co_await edit_ledger(access, [doubt](Ledger& ledger) { ledger.add(doubt); });
    } else if (report.absent.empty() && ledger_of(*access.catalogue()).doubt_about(group)) {
        co_await edit_ledger(access, [group](Ledger& ledger) { ledger.clear_doubt(group); });
    }
    co_return report;
}

}  // namespace asterias::node
