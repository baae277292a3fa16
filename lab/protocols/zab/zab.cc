#include "lab/protocols/zab/zab.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace asterias::zab {
namespace {

constexpr size_t kBatch = 64;

bool newer(const History& one, const History& other) {
    if (one.epoch != other.epoch && !MUTANT(zab_longest_history_wins))
        return one.epoch > other.epoch;
    return one.values.size() > other.values.size();
}

}  // namespace

Core::Core(NodeId self, peer::Members members, Prng prng, Durable durable)
    : Sender(self), members_(std::move(members)), timer_(prng), durable_(std::move(durable)) {}

void Core::propose(const peer::Value& value) {
    CHECK(leads(), "only the leader proposes");
    send_to_others(members_, Propose{durable_.promised, length(), committed_, {value}});
    durable_.history.values.push_back(value);
    if (MUTANT(zab_delivered_before_majority)) committed_ = length();
    on(self(), Ack{durable_.promised, length()});
}

void Core::receive(NodeId from, const Message& message) {
    std::visit([&](const auto& body) { on(from, body); }, message);
}

void Core::tick() {
    if (elected())
        return send_to_others(members_, Propose{durable_.promised, length(), committed_, {}});
    if (!timer_.tick()) return;
    phase_ = Phase::Discovery;
    durable_.promised = durable_.promised.next();
    promisers_.clear();
    newest_ = {};
    send_to_others(members_, NewEpoch{durable_.promised});
    on(self(), Promise{durable_.promised, durable_.history});
}

std::span<const peer::Value> Core::delivered() const {
    return std::span(durable_.history.values).first(std::min(committed_, length()));
}

void Core::follow(Epoch epoch) {
    durable_.promised = epoch;
    phase_ = Phase::Following;
    timer_.reset();
}

void Core::report_mismatch(NodeId to) {
    send(to, Mismatch{durable_.promised, durable_.history.epoch, length()});
}

void Core::on(NodeId from, const NewEpoch& request) {
    if (request.epoch <= durable_.promised) return report_mismatch(from);
    follow(request.epoch);
    send(from, Promise{request.epoch, durable_.history});
}

void Core::on(NodeId from, const Promise& promise) {
    if (phase_ != Phase::Discovery || promise.epoch != durable_.promised) return;
    if (newer(promise.history, newest_)) newest_ = promise.history;
    if (!peer::contains(promisers_, from)) promisers_.push_back(from);
    if (promisers_.size() < peer::majority_of(members_)) return;
    phase_ = Phase::Synchronisation;
    durable_.history = {durable_.promised, std::move(newest_.values)};
    stored_.clear();
    send_to_others(members_, NewLeader{durable_.history});
    on(self(), Ack{durable_.promised, length()});
}

void Core::on(NodeId from, const NewLeader& leader) {
    if (leader.history.epoch < durable_.promised) return report_mismatch(from);
    follow(leader.history.epoch);
    // A late duplicate must not remove what was acknowledged since.
    if (leader.history.epoch > durable_.history.epoch) durable_.history = leader.history;
    send(from, Ack{durable_.promised, length()});
}

void Core::on(NodeId from, const Propose& proposal) {
    if (proposal.epoch < durable_.promised) return report_mismatch(from);
    follow(proposal.epoch);
    if (proposal.epoch != durable_.history.epoch || proposal.first > length())
        return report_mismatch(from);
    for (size_t i = length() - proposal.first; i < proposal.values.size(); ++i)
        durable_.history.values.push_back(proposal.values[i]);
    on(from, Commit{proposal.epoch, proposal.committed});
    send(from, Ack{proposal.epoch, length()});
}

void Core::on(NodeId from, const Ack& ack) {
    if (!elected() || ack.epoch != durable_.promised) return;
    stored_[from] = std::max(stored_[from], ack.length);
    const size_t majority = peer::majority_of(members_);
    if (stored_.size() < majority) return;
    phase_ = Phase::Broadcast;
    std::vector<uint64_t> lengths;
    lengths.reserve(stored_.size());
    for (const auto& [member, stored] : stored_)
        lengths.push_back(stored);
    std::sort(lengths.begin(), lengths.end(), std::greater());
    if (lengths[majority - 1] <= committed_) return;
    committed_ = lengths[majority - 1];
    send_to_others(members_, Commit{ack.epoch, committed_});
}

void Core::on(NodeId, const Commit& commit) {
    if (commit.epoch == durable_.history.epoch)
        committed_ = std::max(committed_, std::min(commit.length, length()));
}

void Core::on(NodeId from, const Mismatch& mismatch) {
    if (mismatch.promised > durable_.promised) return follow(mismatch.promised);
    if (!elected()) return;
    if (mismatch.current != durable_.promised) return send(from, NewLeader{durable_.history});
    if (mismatch.length >= length()) return;
    const auto batch = std::span(durable_.history.values)
                           .subspan(mismatch.length, std::min(kBatch, length() - mismatch.length));
    send(from,
         Propose{durable_.promised, mismatch.length, committed_, {batch.begin(), batch.end()}});
}

}  // namespace asterias::zab
