#include "sim/world/broker/books.h"

#include <charconv>

namespace asterias::sim {

void Books::tell(uint64_t client, const std::string& text) const {
    if (seen.say) seen.say("queues " + std::to_string(client) + ": " + text);
}

size_t Books::begin_change(std::vector<size_t> acks) {
    history.changes.push_back({.acks = std::move(acks)});
    return history.changes.size() - 1;
}

void Books::end_change(size_t change, BrokerHistory::Fate fate) {
    history.changes[change].fate = fate;
    history.changes[change].answered_at = seen.now();
}

// A long body takes two frames, and makes a reply that a session table does not keep.
size_t Books::add_message(BrokerHistory::Message message, Prng& prng) {
    if (message.delay_ms == kDetourMs || prng.chance(0.25))
        message.queues.assign(kBrokerQueues.begin(), kBrokerQueues.end());
    else
        message.queues.emplace_back(kBrokerQueues[prng.below(kBrokerQueues.size())]);
    message.priority = prng.chance(0.2) ? 1 : 0;
    message.padding_bytes = prng.below(prng.chance(0.02) ? 6000 : 20);
    history.messages.push_back(std::move(message));
    return history.messages.size() - 1;
}

std::string Books::body_of(size_t message) const {
    return std::to_string(message) + std::string(history.messages[message].padding_bytes, '.');
}

std::optional<size_t> Books::add_delivery(BrokerHistory::Delivery delivery, std::string_view body) {
    std::from_chars(body.begin(), body.end(), delivery.message);
    if (delivery.message >= history.messages.size() || body != body_of(delivery.message)) {
        seen.strange.push_back(delivery.queue + " delivers a body that no client has sent");
        return std::nullopt;
    }
    delivery.arrived_at = seen.now();
    sites["broker.redelivered"] += delivery.count > 1;
    tell(delivery.pipeline, "delivery " + std::to_string(delivery.count) + " of message " +
                                std::to_string(delivery.message) + " in " + delivery.queue);
    history.deliveries.push_back(std::move(delivery));
    return history.deliveries.size() - 1;
}

}  // namespace asterias::sim
