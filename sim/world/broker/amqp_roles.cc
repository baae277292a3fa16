#include "sim/world/broker/amqp_roles.h"

namespace asterias::sim {
namespace {

constexpr size_t kUnconfirmedMost = 24;

amqp::Writer qos_method(uint64_t prefetch) {
    return std::move(amqp::method(amqp::Method::BasicQos).u32(0).number(prefetch, 2).u8(0));
}

// The tag of a consumer is the name of its queue.
amqp::Writer consume_method(std::string_view queue) {
    amqp::Writer out = amqp::method(amqp::Method::BasicConsume);
    return std::move(out.u16(0).short_text(queue).short_text(queue).u8(0).u32(0));
}

amqp::Writer ack_method(uint64_t tag, bool is_multiple) {
    return std::move(amqp::method(amqp::Method::BasicAck).u64(tag).u8(is_multiple));
}

}  // namespace

// --- the publisher -------------------------------------------------------------------------------

void AmqpPublisher::forget_channel(Duration) {
    has_sent_last_ = is_done();
    unconfirmed_.clear();
    last_tag_ = 0;
}

void AmqpPublisher::prepare_channel() { call(amqp::method(amqp::Method::ConfirmSelect).u8(0)); }

void AmqpPublisher::publish_one() {
    const size_t change = unconfirmed_[++last_tag_] = books_.begin_change();
    // A detour begins in one queue, and its dead letter has to reach all queues.
    const bool by_detour = books_.has_groups && prng_.chance(0.15);
    books_.history.changes[change].may_tear = books_.has_groups && !by_detour;
    publish(change, by_detour);
}

void AmqpPublisher::work() {
    if (books_.seen.stopping) {
        if (!std::exchange(has_sent_last_, true)) publish_one();
        return;
    }
    if (unconfirmed_.size() < kUnconfirmedMost && prng_.chance(0.15))
        for (uint64_t burst = prng_.between(1, 4); burst > 0; --burst)
            publish_one();
    if (prng_.chance(0.003)) hang_up();
}

void AmqpPublisher::on_confirm(uint64_t tag, bool is_multiple) {
    const auto last = unconfirmed_.find(tag);
    if (last == unconfirmed_.end())
        return breaches_.push_back("a confirm has the unknown tag " + std::to_string(tag));
    const auto end = std::next(last);
    for (auto at = is_multiple ? unconfirmed_.begin() : last; at != end;) {
        books_.end_change(at->second, BrokerHistory::Fate::Confirmed);
        ++books_.sites["broker.confirmed"];
        at = unconfirmed_.erase(at);
    }
}

// --- the consumer --------------------------------------------------------------------------------

void AmqpConsumer::forget_channel(Duration heard_at) {
    for (const auto& [tag, delivery] : std::exchange(held_, {}))
        books_.history.deliveries[delivery].dropped_at = heard_at;
    unproven_.clear();
}

void AmqpConsumer::prepare_channel() {
    has_transactions_ = prng_.chance(0.35);
    if (has_transactions_) call(amqp::method(amqp::Method::TxSelect));
    call(qos_method(prng_.between(2, 12)));
    consumed_at_ = books_.seen.now();
    call(consume_method(kPushedQueue));
    if (prng_.chance(0.7)) call(consume_method(kSharedQueue));
}

void AmqpConsumer::on_message(const Arrival& arrival) {
    const bool was_got = arrival.consumer.empty();
    if (const auto delivery =
            books_.add_delivery({.queue = was_got ? kSharedQueue : arrival.consumer,
                                 .count = arrival.count,
                                 .is_first = !arrival.is_redelivered,
                                 .pipeline = pipeline_,
                                 .asked_at = was_got ? got_at_ : consumed_at_},
                                arrival.body))
        held_[arrival.tag] = *delivery;
}

void AmqpConsumer::on_answered() {
    for (const size_t change : std::exchange(unproven_, {})) {
        books_.end_change(change, BrokerHistory::Fate::Confirmed);
        ++books_.sites[has_transactions_ ? "broker.committed" : "broker.acked"];
    }
}

// It settles one message out of turn, or all up to that one.
void AmqpConsumer::settle() {
    const auto last = std::next(held_.begin(), static_cast<ptrdiff_t>(prng_.below(held_.size())));
    if (prng_.chance(0.05)) {
        send(amqp::method(amqp::Method::BasicReject).u64(last->first).u8(1));
        held_.erase(last);
        return;
    }
    const bool is_multiple = prng_.chance(0.7);
    send(ack_method(last->first, is_multiple));
    const auto end = std::next(last);
    for (auto at = is_multiple ? held_.begin() : last; at != end; at = held_.erase(at))
        unproven_.push_back(books_.begin_change({at->second}));
}

void AmqpConsumer::transact() {
    const size_t change = books_.begin_change();
    for (const auto& [tag, delivery] : held_) {
        books_.history.changes[change].acks.push_back(delivery);
        send(ack_method(tag, false));
    }
    while (!books_.seen.stopping && prng_.chance(0.25))
        publish(change);
    if (prng_.chance(0.1)) {
        books_.end_change(change, BrokerHistory::Fate::Refused);
        return call(amqp::method(amqp::Method::TxRollback));
    }
    held_.clear();
    unproven_.push_back(change);
    call(amqp::method(amqp::Method::TxCommit));
}

void AmqpConsumer::work() {
    if (!held_.empty() && has_transactions_) return transact();
    if (!held_.empty()) settle();
    if (!books_.seen.stopping && prng_.chance(0.01))
        return prng_.chance(0.5) ? hang_up() : close_channel();
    if (prng_.chance(0.1)) return call(qos_method(1));  // it holds only for later consumers
    if (!prng_.chance(0.03)) return;
    got_at_ = books_.seen.now();
    call(amqp::method(amqp::Method::BasicGet).u16(0).short_text(kSharedQueue).u8(0));
}

// --- the keeper ----------------------------------------------------------------------------------

AmqpKeeper::AmqpKeeper(port::Shard& shard, std::vector<port::Address> door, Books& books, Prng prng)
    : AmqpClient(shard, std::move(door), books, prng) {
    heartbeat_chance_ = 1;
}

void AmqpKeeper::forget_channel(Duration heard_at) {
    if (!kept_) return;
    books_.history.deliveries[*std::exchange(kept_, std::nullopt)].dropped_at = heard_at;
    has_dropped_ = true;
}

void AmqpKeeper::prepare_channel() {
    call(qos_method(1));
    consumed_at_ = books_.seen.now();
    call(consume_method(kPushedQueue));
}

void AmqpKeeper::on_message(const Arrival& arrival) {
    if (kept_) breaches_.emplace_back("a consumer with a prefetch of 1 holds two messages");
    tag_ = arrival.tag;
    kept_ = books_.add_delivery({.queue = arrival.consumer,
                                 .count = arrival.count,
                                 .is_first = !arrival.is_redelivered,
                                 .pipeline = pipeline_,
                                 .asked_at = consumed_at_},
                                arrival.body);
}

void AmqpKeeper::work() {
    if (!kept_ || !books_.seen.stopping) return;
    books_.begin_change({*std::exchange(kept_, std::nullopt)});
    send(ack_method(tag_, false));
}

}  // namespace asterias::sim
