#include "service/transaction/resolver.h"

#include "base/mutant.h"

namespace asterias::txn {
namespace {
constexpr size_t kRecoveringMax = 4096;
constexpr Duration kForgetInterval = milliseconds(100);
constexpr Duration kLinger = microseconds(250);
}  // namespace

Resolver::Resolver(port::Shard& shard, Exchange& exchange, port::Scope& scope, IsGone is_gone,
                   Registry& registry)
    : shard_(shard),
      exchange_(exchange),
      scope_(scope),
      is_gone_(std::move(is_gone)),
      recovered_(
          registry.counter("asterias_transaction_recovered_total",
                           "Prepared parts of transactions that this node finished because their "
                           "coordinator did not respond.")) {}

void Resolver::finish(const Id& id, GroupId anchor, std::vector<GroupId> participants,
                      bool may_linger) {
    if (participants.empty() || exchange_.is_closed()) return;
    send_lingering();
    lingering_ = {id, anchor, std::move(participants)};
    if (may_linger)
        scope_.spawn("transaction.linger", linger(id));
    else
        send_lingering();
}

port::Task<> Resolver::linger(Id id) {
    co_await port::sleep(shard_, kLinger);
    if (lingering_ && lingering_->id == id) send_lingering();
}

void Resolver::send_lingering() {
    if (auto one = std::exchange(lingering_, std::nullopt); one && !exchange_.is_closed())
        scope_.spawn("transaction.resolve",
                     resolve_all(one->id, one->anchor, std::move(one->participants)));
}

port::Task<> Resolver::resolve_all(Id id, GroupId anchor, std::vector<GroupId> participants) {
    if (MUTANT(transaction_forgotten_early))
        exchange_.tell(anchor, {.what = Step::What::Forget, .forgotten = {id}});
    const kv::Command resolve =
        command_of({.what = Step::What::Resolve, .id = id, .commits = true});
    std::vector<Question> questions;
    for (const GroupId group : participants)
        if (!is_gone_(group)) questions.push_back({group, resolve});
    const auto outcomes =
        co_await exchange_.ask(std::move(questions), exchange_.now() + Exchange::kStepTime);
    const auto is_resolved = [](const execute::Outcome& one) {
        return one.reply == kv::Reply::ok();
    };
    if (std::ranges::all_of(outcomes, is_resolved)) forgotten_[anchor].push_back(id);
}

void Resolver::on_doubt(GroupId group, const Unfinished& transaction) {
    if (recovering_.size() < kRecoveringMax && !exchange_.is_closed() &&
        recovering_.emplace(group, transaction.id).second)
        scope_.spawn("transaction.recover", recover(group, transaction));
}

port::Task<> Resolver::recover(GroupId group, Unfinished transaction) {
    const Id id = transaction.id;
    kv::Reply verdict = kv::Reply::number(0);
    if (!transaction.anchor) {
        co_await resolve_all(id, group, std::move(transaction.participants));
    } else if (!is_gone_(transaction.anchor)) {
        Question settle{transaction.anchor, command_of({.what = Step::What::Settle, .id = id})};
        verdict = (co_await exchange_.ask(std::move(settle), exchange_.now() + Exchange::kStepTime))
                      .reply;
    }
    if (transaction.anchor && verdict.kind == kv::Reply::Kind::Integer) {
        exchange_.tell(group,
                       {.what = Step::What::Resolve, .id = id, .commits = verdict.integer == 1});
        recovered_.add();
    }
    recovering_.erase({group, id});
}

std::vector<Id> Resolver::take_forgotten(GroupId anchor) {
    auto node = forgotten_.extract(anchor);
    return node ? std::move(node.mapped()) : std::vector<Id>();
}

void Resolver::tick() {
    if (forgotten_.empty() || exchange_.now() < next_forgetting_) return;
    next_forgetting_ = exchange_.now() + kForgetInterval;
    for (auto& [anchor, ids] : std::exchange(forgotten_, {}))
        exchange_.tell(anchor, {.what = Step::What::Forget, .forgotten = std::move(ids)});
}

}  // namespace asterias::txn
