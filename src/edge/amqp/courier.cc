#include "edge/amqp/courier.h"

#include <algorithm>
#include <utility>

#include "edge/shared/gateway.h"

namespace asterias::edge_amqp {
namespace {

constexpr size_t kParcelsMax = 64;  // of one command

}  // namespace

void Pacer::submit(size_t cost, std::move_only_function<void()> depart) {
    cost = std::min(cost, kCostMost);
    waiting_.emplace(virtual_time_ + cost * kTicksOfCost, Waiting{cost, std::move(depart)});
    release();
}

// Over one round trip, the window changes by a quarter.
void Pacer::on_answer(size_t cost, Duration round_trip) {
    cost = std::min(cost, kCostMost);
    in_flight_ -= cost;
    if (round_trip > 2 * shortest_ + kDelayAllowed)
        window_ = std::max(kWindowLeast, window_ - cost / 4);
    else if (!waiting_.empty())
        window_ += cost / 4;
    release();
}

void Pacer::note_round_trip(NodeId leader, Duration round_trip) {
    const bool is_new = std::exchange(leader_, leader) != leader;
    shortest_ = is_new ? round_trip : std::min(shortest_, round_trip);
}

void Pacer::release() {
    while (in_flight_ < window_ && !waiting_.empty()) {
        auto next = waiting_.extract(waiting_.begin());
        virtual_time_ += next.mapped().cost * kTicksOfCost / (waiting_.size() + 1);
        in_flight_ += next.mapped().cost;
        next.mapped().depart();
    }
}

void Joint::cancel(port::Shard& shard) {
    is_cancelled = true;
    commands.clear();
    for (auto& one : std::exchange(done, {}))
        shard.post([then = std::move(one)]() mutable {
            then(kv::Reply::error("AMQP 406 the channel was closed"));
        });
}

Courier::Courier(edge::Gateway& gateway, kv::Facet group)
    : facet(group),
      gateway_(gateway),
      stream_(gateway.new_client_id()),
      urgent_stream_(gateway.new_client_id()) {}

bool Courier::is_busy() const {
    return gateway_.command_budget.full() || gateway_.reply_budget.full();
}

void Courier::send(const Parcel& parcel, Done done) {
    if (!parcel.is_small) {
        Load alone{.orders = {parcel.orders}, .paced_cost = std::max<size_t>(parcel.cost, 1)};
        alone.done.push_back(std::move(done));
        const size_t cost = alone.paced_cost;
        return pacer_.submit(cost, [this, call = parcel.call, load = std::move(alone)]() mutable {
            depart(call, std::move(load));
        });
    }
    if (waiting_.empty())
        gateway_.shard.post([self = anchor_.weak()] {
            if (!self.get()) return;
            for (auto& [call, load] : std::exchange(self.get()->waiting_, {}))
                self.get()->depart(call, std::move(load));
        });
    Load& load = waiting_[parcel.call];
    load.orders.push_back(parcel.orders);
    load.done.push_back(std::move(done));
    if (load.orders.size() == kParcelsMax) depart(parcel.call, std::exchange(load, {}));
}

void Courier::send_jointly(Joint& joint, const Parcel& parcel, Done done) {
    joint.commands.push_back(command_of(parcel.call, {parcel.orders}));
    joint.done.push_back(std::move(done));
    if (joint.is_cancelled) return joint.cancel(gateway_.shard);
    if (joint.done.size() < joint.size) return;
    // A stream of its own keeps the orders of other channels from waiting behind the transaction.
    execute({.op = kv::Op::Batch, .batch = std::exchange(joint.commands, {})},
            execute::StreamId(gateway_.new_client_id()),
            [all = std::exchange(joint.done, {})](const execute::Outcome& outcome) mutable {
                const kv::Reply& reply = outcome.reply;
                for (size_t i = 0; i < all.size(); ++i)
                    all[i](i < reply.items.size() ? reply.items[i].items.at(0) : reply);
            });
}

void Courier::send_urgent(kv::Command command, Done done) {
    execute(
        std::move(command), urgent_stream_,
        [then = std::move(done)](const execute::Outcome& outcome) mutable { then(outcome.reply); });
}

kv::Command Courier::command_of(queue::Call call, std::vector<Bytes> words) const {
    return kv::facet_call(facet, std::to_underlying(call), std::move(words));
}

void Courier::depart(queue::Call call, Load load) {
    if (load.orders.empty()) return;
    execute(command_of(call, std::move(load.orders)), stream_,
            [this, call, cost = load.paced_cost, left_at = gateway_.now(),
             all = std::move(load.done)](const execute::Outcome& outcome) mutable {
                const kv::Reply& reply = outcome.reply;
                const Duration round_trip = gateway_.now() - left_at;
                // A read or a refusal does not wait for a disk.
                if (call != queue::Call::Fetch && !reply.items.empty())
                    pacer_.note_round_trip(outcome.evidence.leader, round_trip);
                if (cost > 0) pacer_.on_answer(cost, round_trip);
                for (size_t i = 0; i < all.size(); ++i)
                    all[i](i < reply.items.size() ? reply.items[i] : reply);
            });
}

void Courier::execute(kv::Command command, execute::StreamId stream, Answered done) {
    const size_t bytes = execute::bytes_of(command);
    gateway_.command_budget.charge(bytes);
    gateway_.reply_budget.asked();
    gateway_.strategy.execute({std::move(command), {}, gateway_.options.command_timeout, stream},
                              [owner = gateway_.anchor.weak(), self = anchor_.weak(), bytes,
                               then = std::move(done)](const execute::Outcome& outcome) mutable {
                                  if (!owner.get()) return;
                                  owner.get()->command_budget.release(bytes);
                                  owner.get()->reply_budget.answered(outcome.reply.content_bytes());
                                  if (self.get()) then(outcome);
                              });
}

}  // namespace asterias::edge_amqp
