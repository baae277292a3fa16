#include "service/cluster/repair/sponsor.h"

#include "service/node/identity/known_starts.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {
namespace {

constexpr Duration kApprovalValid = seconds(600);

// The ring can spare a replica only if every key has another owner and all other replicas are up.
bool needs_copy_on(const catalogue::Ring& ring, NodeId node, const ap::Links& links) {
    if (std::ranges::count(ring.copies, node, &catalogue::RingCopy::node) == 0) return false;
    return ring.owners < 2 || ring.copies.size() < 2 ||
           std::ranges::any_of(
               ring.copies,
               [&](const catalogue::RingCopy& copy) {
                   return copy.node != node && !links.can_reach(&copy);
               });
}

}  // namespace

uint64_t urgent_rate(const RepairOptions& repair, uint64_t copy_rate) {
    return repair.scrub_rate && copy_rate ? std::max(repair.scrub_rate, copy_rate) : 0;
}

Result<void> Sponsor::check(const RenewRequest& request) const {
    if (request.cluster != access_.identity().founding.cluster)
        return fail(Errc::Unavailable, "a node of another cluster answers at that address");
    TRY(check_repairable(*access_.catalogue()));
    if (const auto member = member_named(*access_.catalogue(), request.node); !member)
        return fail(Errc::Conflict, member.error().context);
    if (!options_.repairs())
        return fail(Errc::Conflict,
                    "the setting repair is off on node " + to_string(access_.self()));
    // The node may have a newer, intact data directory, unless it never started on that one.
    const Incarnation last = store_.last_start(request.node);
    if (last > request.start && count_of(last) > 0)
        return fail(Errc::Conflict,
                    "it is an old copy of the directory of node " + to_string(request.node));
    return {};
}

port::Task<Result<Bytes>> Sponsor::answer(Bytes payload) {
    const auto request = CO_TRY(decode_renew_request(payload));
    CO_TRY(check(request));
    const Ledger ledger = ledger_of(*access_.catalogue());
    const Repair* approved = ledger.open_renewal(request.node);
    const bool is_recent = approved && approved->life >= life_of(request.start) &&
                           age_of(approved->at_ms, access_.wall()) < kApprovalValid;
    if (is_recent && request.join.empty()) co_return Bytes();
    if (is_recent) {
        auto join = CO_TRY(decode_join(request.join));
        join.replace = request.node;
        // A node that has moved corrects its own entry once it runs.
        join.peer_address = address_of(access_.catalogue()->find(request.node)->peer);
        // The node keeps its key, so it needs no join token, and no other key can take its place.
        join.applicant = {trust::trust_of(*access_.catalogue()).keys[request.node], {}, {}};
        const auto joined = CO_TRY(co_await replacer_.give_place(std::move(join)));
        co_return encode(joined);
    }
    const auto [running, is_new] = approvals_.try_emplace(request.node);
    if (is_new) {
        access_.scope().spawn("node.approve", approve_aside(request));
    } else if (running->second) {
        const Error refusal = *running->second;
        approvals_.erase(running);
        co_return std::unexpected(refusal);
    }
    co_return fail(Errc::Limit,
                   "node " + to_string(access_.self()) + " compares the other replicas");
}

port::Task<> Sponsor::approve_aside(RenewRequest request) {
    if (auto approved = co_await approve(request); approved)
        approvals_.erase(request.node);
    else
        approvals_[request.node] = std::move(approved.error());
}

port::Task<Result<void>> Sponsor::approve(RenewRequest request) {
    CO_TRY(check(request));
    Repair repair{.node = request.node, .why = short_reason(request.why)};
    ComparePlan plan{.notes_damage = true, .needs_quorum = true, .damaged = request.node};
    const CataloguePtr known = access_.catalogue();
    for (const catalogue::Keyspace& k : known->keyspaces)
        if (needs_copy_on(k.ring, request.node, access_.first().rings().links()))
            co_return fail(Errc::NotFound,
                           "keyspace " + k.name +
                               " needs it: some keys may have no other replica that answers");
    const auto groups = groups_of(*known);
    for (const GroupId group : groups) {
        const std::string name = "keyspace " + keyspace_name(*known, group);
        plan.pace = steady_pace(urgent_rate(options_, copy_rate_of(balance_, *known, group)));
        auto found = co_await comparer_.compare(group, plan);
        if (!found && found.error().code == Errc::NotFound) continue;
        if (!found)
            co_return fail(Errc::NotFound,
                           name + " is not served without this node, or cannot be compared now");
        const ComparedCopy* copy = found->on(request.node);
        if (!copy) continue;
        if (const auto healthy = found->check_quorum(); !healthy)
            co_return fail(Errc::NotFound, name + " needs it: " + healthy.error().context);
        repair.copies.push_back(found->to_repair(*copy));
        repair.copies.back().sound.clear();
    }
    repair.life = life_of(request.start);
    repair.at_ms = access_.wall().millis();
    co_return co_await change_ledger(access_,
                                     [repair](Ledger& ledger) { return ledger.add(repair); });
}

}  // namespace asterias::node
