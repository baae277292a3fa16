#include "service/cluster/keyspaces/transactions.h"

#include "core/transaction/ledger.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::node {
namespace {

constexpr uint64_t kDoubtedFromMs = 200;
constexpr size_t kShownKeyBytes = 64;

admin::TransactionList::Part part_of(const txn::Unfinished& one, GroupId group,
                                     const catalogue::Catalogue& known, const MayRead& may_read) {
    admin::TransactionList::Part part{.id = to_string(one.id),
                                      .keyspace = keyspace_name(known, group),
                                      .coordinator = one.id.node.value,
                                      .state = one.anchor ? "prepared" : "committed",
                                      .keys = one.keys,
                                      .age_ms = one.age_ms};
    for (const GroupId other : one.anchor ? std::vector{one.anchor} : one.participants)
        part.waits_for.push_back(keyspace_name(known, other));
    if (may_read && may_read(one.first_key.view()))
        part.first_key = shown_key(one.first_key.view().substr(0, kShownKeyBytes));
    return part;
}

}  // namespace

port::Task<Result<admin::TransactionList>> list_transactions(ClusterAccess& access,
                                                             MayRead may_read) {
    const CataloguePtr known = access.catalogue();
    admin::TransactionList list;
    if (known->level < kv::Level::Sections) co_return list;
    ClusterAccess::Questions questions;
    for (const catalogue::Keyspace& k : known->keyspaces)
        questions.emplace_back(k.group(), txn::command_of({.what = txn::Step::What::List}));
    const auto outcomes = co_await access.ask_all(std::move(questions));
    if (outcomes.empty()) co_return fail(Errc::Closed, "this node is stopping");
    for (size_t i = 0; i < outcomes.size(); ++i) {
        const catalogue::Keyspace& k = known->keyspaces[i];
        const kv::Reply& reply = outcomes[i].reply;
        const auto all = txn::decode_unfinished(reply.text);
        if (reply.kind != kv::Reply::Kind::Bulk || !all) {
            list.not_asked.push_back({k.name, "it has no leader that answers"});
            continue;
        }
        for (const txn::Unfinished& one : *all)
            if (one.age_ms >= kDoubtedFromMs)
                list.transactions.push_back(part_of(one, k.group(), *known, may_read));
    }
    co_return list;
}

}  // namespace asterias::node
