#include "service/transaction/resolver.h"

#include "base/mutant.h"
#include "core/catalogue/catalogue.h"

namespace asterias::txn {
namespace {

constexpr size_t kRecoveringMax = 4096;
constexpr Duration kForgetInterval = milliseconds(100);
constexpr Duration kLinger = microseconds(250);

}  // namespace

namespace {
constexpr uint64_t kOwnStreams = uint64_t{1} << 62;  // above those of connections
}

// Shared, because the task that waits may be gone before the answers come.
struct Exchange::Pending {
    Pending(port::Shard& shard, size_t count)
        : outcomes(count, {kv::Reply::error(execute::kUnknown), {}}), left(count), done(shard) {}
    std::vector<execute::Outcome> outcomes;
    size_t left;
    port::Signal done;
};

execute::Request Exchange::request_of(Question question, Instant deadline) {
    const execute::StreamId stream =
        question.stream ? *question.stream : execute::StreamId(kOwnStreams + ++streams_);
    const Duration remaining = std::max<Duration>(deadline - now(), milliseconds(1));
    return {std::move(question.command), {}, remaining, stream};
}

void Exchange::send(Question question, Instant deadline, execute::Completion done) {
    const GroupId group = question.group;
    question.command.keyspace = catalogue::keyspace_of(group);
    router_.execute_in(group, request_of(std::move(question), deadline), std::move(done));
}

port::Task<std::vector<execute::Outcome>> Exchange::ask(std::vector<Question> questions,
                                                        Instant deadline) {
    const auto pending = std::make_shared<Pending>(shard_, questions.size());
    const auto entry = pending_.emplace(++asked_, pending).first;
    for (size_t i = 0; i < questions.size() && !is_closed_; ++i)
        send(std::move(questions[i]), deadline, [pending, i](execute::Outcome outcome) {
            if (i >= pending->outcomes.size()) return;  // closed
            pending->outcomes[i] = std::move(outcome);
            if (--pending->left == 0) pending->done.notify();
        });
    if (pending->left > 0 && !is_closed_) co_await pending->done.wait();
    pending_.erase(entry);
    co_return std::exchange(pending->outcomes, {});
}

port::Task<execute::Outcome> Exchange::ask(Question question, Instant deadline) {
    std::vector<Question> one;
    one.push_back(std::move(question));
    auto outcomes = co_await ask(std::move(one), deadline);
    co_return std::move(outcomes.front());
}

port::Task<execute::Outcome> Exchange::route(kv::Command command, Instant deadline) {
    Start start = [this, request = request_of({{}, std::move(command)}, deadline)](
                      execute::Completion done) mutable {
        router_.execute(std::move(request), std::move(done));
    };
    co_return co_await wait_for(std::move(start));
}

port::Task<execute::Outcome> Exchange::wait_for(Start start) {
    const auto pending = std::make_shared<Pending>(shard_, 1);
    const auto entry = pending_.emplace(++asked_, pending).first;
    if (!is_closed_) {
        start([pending](execute::Outcome outcome) {
            pending->outcomes.front() = std::move(outcome);
            pending->done.notify();
        });
        co_await pending->done.wait();
    }
    pending_.erase(entry);
    co_return std::move(pending->outcomes.front());
}

void Exchange::tell(GroupId group, const Step& step) {
    tell(group, step, [](execute::Outcome) {});
}

void Exchange::tell(GroupId group, const Step& step, execute::Completion done) {
    if (!is_closed_) send({group, command_of(step)}, now() + kStepTime, std::move(done));
}

void Exchange::close() {
    is_closed_ = true;
    for (const auto& [number, pending] : pending_)
        pending->done.notify();
}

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
