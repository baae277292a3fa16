#include "lab/protocols/two_phase/commit.h"

#include "base/check.h"
#include "base/mutant.h"

namespace asterias::commit {
namespace {
constexpr uint32_t kTimeoutTicks = 5;
}

std::string_view to_string(State state) {
    constexpr std::string_view kNames[] = {"unknown", "prepared", "precommitted", "committed",
                                           "aborted"};
    return kNames[static_cast<size_t>(state)];
}

Core::Core(NodeId self, peer::Members members, Phases phases, Durable durable)
    : Sender(self), members_(std::move(members)), phases_(phases), durable_(std::move(durable)) {
    for (const auto& [id, record] : durable_) {
        if (decided(record.state)) continue;
        // No member can have committed while the coordinator is only prepared.
        if (record.coordinator == self && record.state == State::Prepared)
            announce(id, State::Aborted);
        else
            await(id, Wait::Recovery);
    }
}

void Core::begin(TransactionId id, const peer::Value& value) {
    CHECK(state(id) == State::Unknown, "the id of a transaction is used once");
    durable_[id] = {State::Prepared, self(), value};
    if (members_.size() == 1) return decide(id, State::Committed);
    await(id, Wait::Votes);
    send_to_others(members_, Prepare{id, value});
}

void Core::refuse(TransactionId id) {
    if (state(id) == State::Unknown) decide(id, State::Aborted);
}

State Core::state(TransactionId id) const {
    const auto record = durable_.find(id);
    return record == durable_.end() ? State::Unknown : record->second.state;
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    for (auto& [id, round] : rounds_)
        if (++round.ticks % kTimeoutTicks == 0) time_out(id, round);
}

void Core::time_out(TransactionId id, const Round& round) {
    switch (round.wait) {
        case Wait::Votes:
            return announce(id, MUTANT(commit_silence_is_yes) ? State::Committed : State::Aborted);
        case Wait::Readiness:
            return announce(id, State::Committed);
        case Wait::Completion:
            for (const NodeId member : members_)
                if (!round.answered.contains(member)) send(member, Decision{id, state(id)});
            return;
        case Wait::Answers:
            // The lowest member that answers replaces the coordinator. If it is not precommitted,
            // the coordinator has not seen it ready, and so has not committed.
            if ((phases_ == Phases::Three || MUTANT(commit_prepared_gives_up)) &&
                *round.answered.begin() == self())
                return state(id) == State::Precommitted ? precommit(id)
                                                        : announce(id, State::Aborted);
            [[fallthrough]];
        case Wait::Coordinator:
            await(id, Wait::Answers);
            [[fallthrough]];
        case Wait::Recovery:
            send_to_others(members_, Inquire{id});
    }
}

void Core::on(NodeId from, const Prepare& prepare) {
    if (state(prepare.id) == State::Unknown) {
        durable_[prepare.id] = {State::Prepared, from, prepare.value};
        await(prepare.id, Wait::Coordinator);
    }
    const bool yes = state(prepare.id) != State::Aborted || MUTANT(commit_prepare_after_abort);
    send(from, Vote{prepare.id, yes});
}

void Core::on(NodeId from, const Vote& vote) {
    if (!awaits(vote.id, Wait::Votes)) return;
    if (!vote.yes) return announce(vote.id, State::Aborted);
    if (!count(vote.id, Wait::Votes, from)) return;
    if (phases_ == Phases::Three) return precommit(vote.id);
    announce(vote.id, State::Committed);
}

void Core::on(NodeId from, const Precommit& precommit) {
    const TransactionId id = precommit.id;
    if (state(id) == State::Unknown) return;
    if (decided(state(id))) return send(from, Decision{id, state(id)});
    durable_[id].state = State::Precommitted;
    await(id, Wait::Coordinator);
    send(from, Ready{id});
}

void Core::on(NodeId from, const Ready& ready) {
    if (count(ready.id, Wait::Readiness, from)) announce(ready.id, State::Committed);
}

void Core::on(NodeId from, const Decision& decision) {
    if (!decided(state(decision.id))) {
        decide(decision.id, decision.state);
        rounds_.erase(decision.id);
    }
    send(from, Done{decision.id});
}

void Core::on(NodeId from, const Done& done) {
    if (count(done.id, Wait::Completion, from)) rounds_.erase(done.id);
}

void Core::on(NodeId from, const Inquire& inquire) {
    const TransactionId id = inquire.id;
    refuse(id);
    if (decided(state(id))) return send(from, Decision{id, state(id)});
    if (!awaits(id, Wait::Recovery)) send(from, InDoubt{id});
}

void Core::on(NodeId from, const InDoubt& doubt) { count(doubt.id, Wait::Answers, from); }

bool Core::awaits(TransactionId id, Wait wait) const {
    const auto round = rounds_.find(id);
    return round != rounds_.end() && round->second.wait == wait;
}

bool Core::count(TransactionId id, Wait wait, NodeId from) {
    if (!awaits(id, wait)) return false;
    auto& answered = rounds_[id].answered;
    answered.insert(from);
    return answered.size() == members_.size();
}

void Core::precommit(TransactionId id) {
    durable_[id].state = State::Precommitted;
    await(id, Wait::Readiness);
    send_to_others(members_, Precommit{id});
}

void Core::decide(TransactionId id, State decision) {
    CHECK(!decided(state(id)), "a decision is written once");
    durable_[id].state = decision;
    decided_.push_back(id);
}

void Core::announce(TransactionId id, State decision) {
    decide(id, decision);
    await(id, Wait::Completion);
    send_to_others(members_, Decision{id, decision});
}

}  // namespace asterias::commit
