#include "lab/protocols/paxos/paxos.h"

#include "base/check.h"
#include "base/mutant.h"

namespace asterias::paxos {
namespace {
constexpr size_t kBatch = 16;  // slots that one tick or one Fetch sends again
}

Core::Core(NodeId self, peer::Members members, Prng prng, Durable durable)
    : Sender(self), members_(std::move(members)), timer_(prng), durable_(std::move(durable)) {}

void Core::propose(const peer::Value& value) {
    CHECK(leads(), "only the leader proposes");
    CHECK(!value.empty(), "the empty value is reserved for gaps");
    fill_next_slot(value);
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    if (!leads()) {
        if (timer_.tick()) campaign();
        return;
    }
    send_to_others(members_, Heartbeat{durable_.promised, first_open_});
    const Slot first_recent = std::exchange(next_at_tick_, next_);
    size_t repeated = 0;
    for (const auto& [slot, acceptors] : acceptors_) {
        if (slot >= first_recent || ++repeated > kBatch) break;
        for (const NodeId member : members_)
            if (!acceptors.contains(member)) send(member, Accept{slot, durable_.accepted[slot]});
    }
}

void Core::campaign() {
    role_ = Role::Candidate;
    durable_.promised = {durable_.promised.round + 1, self()};
    promisers_.clear();
    reported_.clear();
    acceptors_.clear();
    send_to_others(members_, Prepare{durable_.promised, first_open_});
    on(self(), promise_from(first_open_));
}

bool Core::follow(NodeId from, Ballot ballot) {
    if (ballot < durable_.promised) {
        send(from, Rejected{durable_.promised});
        return false;
    }
    durable_.promised = ballot;
    role_ = Role::Follower;
    timer_.reset();
    return true;
}

Promise Core::promise_from(Slot first) const {
    return {durable_.promised, {durable_.accepted.lower_bound(first), durable_.accepted.end()}};
}

void Core::fill_next_slot(const peer::Value& value) {
    const Slot slot = next_++;
    durable_.accepted[slot] = {durable_.promised, value};
    acceptors_[slot] = {};
    send_to_others(members_, Accept{slot, durable_.accepted[slot]});
    on(self(), Accepted{durable_.promised, slot});
}

void Core::on(NodeId from, const Prepare& prepare) {
    if (follow(from, prepare.ballot)) send(from, promise_from(prepare.first));
}

void Core::on(NodeId from, const Promise& promise) {
    if (role_ != Role::Candidate || promise.ballot != durable_.promised) return;
    for (const auto& [slot, proposal] : promise.accepted) {
        if (MUTANT(paxos_first_report_wins) && reported_.contains(slot)) continue;
        if (proposal.ballot > reported_[slot].ballot) reported_[slot] = proposal;
    }
    promisers_.insert(from);
    if (promisers_.size() < peer::majority_of(members_)) return;
    role_ = Role::Leader;
    next_ = first_open_;
    while (!reported_.empty() && next_ <= reported_.rbegin()->first)
        fill_next_slot(reported_[next_].value);
}

void Core::on(NodeId from, const Accept& accept) {
    if (!follow(from, accept.proposal.ballot) && !MUTANT(paxos_promise_broken)) return;
    durable_.accepted[accept.slot] = accept.proposal;
    send(from, Accepted{accept.proposal.ballot, accept.slot});
}

void Core::on(NodeId from, const Accepted& accepted) {
    const auto open = acceptors_.find(accepted.slot);
    if (!leads() || accepted.ballot != durable_.promised || open == acceptors_.end()) return;
    open->second.insert(from);
    if (open->second.size() < peer::majority_of(members_)) return;
    acceptors_.erase(open);
    const Chosen chosen{accepted.slot, durable_.accepted[accepted.slot].value};
    send_to_others(members_, chosen);
    on(self(), chosen);
}

void Core::on(NodeId from, const Rejected& rejected) {
    if (rejected.promised > durable_.promised) follow(from, rejected.promised);
}

void Core::on(NodeId, const Chosen& chosen) {
    chosen_.emplace(chosen.slot, chosen.value);
    for (; chosen_.contains(first_open_); ++first_open_)
        if (!chosen_[first_open_].empty()) delivered_.push_back(chosen_[first_open_]);
}

void Core::on(NodeId from, const Heartbeat& heartbeat) {
    if (follow(from, heartbeat.ballot) && heartbeat.first_open > first_open_)
        send(from, Fetch{first_open_});
}

void Core::on(NodeId from, const Fetch& fetch) {
    for (Slot slot = fetch.first; slot < first_open_ && slot - fetch.first < kBatch; ++slot)
        send(from, Chosen{slot, chosen_[slot]});
}

}  // namespace asterias::paxos
