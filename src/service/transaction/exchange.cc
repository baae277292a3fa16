#include "service/transaction/exchange.h"

#include "core/catalogue/catalogue.h"

namespace asterias::txn {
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

}  // namespace asterias::txn
