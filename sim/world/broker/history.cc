#include "sim/world/broker/history.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <tuple>

namespace asterias::sim {
namespace {

using BrokerFate = BrokerHistory::Fate;
// By message and queue, the deliveries by their count.
using Copies = std::map<std::pair<size_t, std::string>, std::multimap<uint64_t, size_t>>;

Copies copies_in(const BrokerHistory& history) {
    Copies copies;
    for (size_t i = 0; i < history.deliveries.size(); ++i) {
        const auto& delivery = history.deliveries[i];
        copies[{delivery.message, delivery.queue}].emplace(delivery.count, i);
    }
    return copies;
}

std::string copy_named(size_t message, const std::string& queue) {
    return "message " + std::to_string(message) + " in " + queue;
}

std::string copy_named(const BrokerHistory::Delivery& delivery) {
    return copy_named(delivery.message, delivery.queue);
}

std::optional<std::string> find_double(const BrokerHistory& history, const Copies& copies) {
    for (const auto& [copy, deliveries] : copies) {
        const auto& [message, queue] = copy;
        if (std::ranges::count(history.messages[message].queues, queue) == 0)
            return copy_named(message, queue) + " was not sent there";
        for (const auto& [count, delivery] : deliveries)
            if (deliveries.count(count) > 1)
                return copy_named(message, queue) + " has delivery " + std::to_string(count) +
                       " twice";
    }
    return std::nullopt;
}

// A delivery with a lower count may still be on its way, to a client that had asked before.
std::optional<std::string> find_revenant(const BrokerHistory& history, const Copies& copies) {
    for (const auto& change : history.changes) {
        if (change.fate != BrokerFate::Confirmed) continue;
        for (const size_t ack : change.acks) {
            const auto& acked = history.deliveries[ack];
            for (const auto& [count, other] : copies.at({acked.message, acked.queue}))
                if (count > acked.count || history.deliveries[other].asked_at > change.answered_at)
                    return copy_named(acked) + " is delivered again after its ack has committed";
        }
    }
    return std::nullopt;
}

// Requires: both have one publisher, which sends a message after the answers of other pipelines.
bool was_sent_before(const BrokerHistory& history, size_t one, size_t other) {
    const auto& message = history.messages[one];
    return one < other && (message.pipeline == history.messages[other].pipeline ||
                           history.changes[message.change].fate == BrokerFate::Confirmed);
}

std::optional<std::string> find_overtaking(const BrokerHistory& history) {
    using Lane = std::tuple<std::string, uint64_t, uint8_t, uint64_t>;
    std::map<Lane, std::vector<const BrokerHistory::Delivery*>> lanes;
    for (const auto& late : history.deliveries) {
        if (!late.is_first) continue;
        const auto& message = history.messages[late.message];
        auto& lane = lanes[{late.queue, message.publisher, message.priority, message.delay_ms}];
        for (const auto* early : lane)
            if (was_sent_before(history, late.message, early->message) &&
                (early->pipeline == late.pipeline || early->arrived_at < late.asked_at))
                return copy_named(*early) + " overtakes message " + std::to_string(late.message) +
                       " of the same publisher";
        lane.push_back(&late);
    }
    return std::nullopt;
}

// One part of a change that has happened, and one that has not. Either may be empty.
struct Effects {
    std::string present, absent;

    void note(bool has_happened, std::string part) {
        (has_happened ? present : absent) = std::move(part);
    }
};

// An ack has happened if no delivery follows it. An ack that was refused may be sent again.
std::vector<Effects> effects_in(const BrokerHistory& history, const Copies& copies) {
    std::vector<Effects> effects(history.changes.size());
    for (size_t i = 0; i < history.changes.size(); ++i) {
        const auto& change = history.changes[i];
        for (const std::string& account : change.accounts)
            effects[i].note(std::ranges::count(history.accounts.at(account), i) > 0,
                            "its entry in " + account);
        if (change.fate == BrokerFate::Refused) continue;
        for (const size_t ack : change.acks) {
            const auto& acked = history.deliveries[ack];
            effects[i].note(copies.at({acked.message, acked.queue}).rbegin()->second == ack,
                            "the ack of " + copy_named(acked));
        }
    }
    for (size_t i = 0; i < history.messages.size(); ++i)
        for (const std::string& queue : history.messages[i].queues)
            effects[history.messages[i].change].note(copies.contains({i, queue}),
                                                     copy_named(i, queue));
    return effects;
}

std::optional<std::string> find_torn(const BrokerHistory& history, const Copies& copies) {
    const std::vector<Effects> effects = effects_in(history, copies);
    for (size_t i = 0; i < effects.size(); ++i) {
        const auto& [present, absent] = effects[i];
        const BrokerFate fate = history.changes[i].fate;
        const std::string change = "change " + std::to_string(i);
        if (!present.empty() && !absent.empty() && !history.changes[i].may_tear)
            return change + " has left " + present + ", but not " + absent;
        if (fate == BrokerFate::Confirmed && !absent.empty())
            return change + " was confirmed, and " + absent + " is lost";
        if (fate == BrokerFate::Refused && !present.empty())
            return change + " was refused, and has left " + present;
    }
    return std::nullopt;
}

std::optional<std::string> find_vanished(const BrokerHistory& history, const Copies& copies) {
    std::set<size_t> acked;
    for (const auto& change : history.changes)
        if (change.fate != BrokerFate::Refused)
            acked.insert(change.acks.begin(), change.acks.end());
    for (const auto& [copy, deliveries] : copies)
        if (!acked.contains(deliveries.rbegin()->second))
            return copy_named(copy.first, copy.second) + " is gone without an ack";
    return std::nullopt;
}

}  // namespace

std::optional<std::string> judge_deliveries(const BrokerHistory& history) {
    const Copies copies = copies_in(history);
    if (auto breach = find_double(history, copies)) return breach;
    if (auto breach = find_revenant(history, copies)) return breach;
    return find_overtaking(history);
}

std::optional<std::string> judge_outcome(const BrokerHistory& history) {
    const Copies copies = copies_in(history);
    if (auto breach = find_vanished(history, copies)) return breach;
    if (auto breach = find_torn(history, copies)) return breach;
    for (const auto& [account, entries] : history.accounts)
        if (std::set(entries.begin(), entries.end()).size() < entries.size())
            return account + " has an entry twice";
    if (history.stored == copies.size()) return std::nullopt;
    return "the queues have stored " + std::to_string(history.stored) +
           " messages, and delivered " + std::to_string(copies.size());
}

std::optional<std::string> judge_returns(const BrokerHistory& history, Duration within) {
    const Copies copies = copies_in(history);
    for (const auto& dropped : history.deliveries) {
        if (!dropped.dropped_at) continue;
        const auto& deliveries = copies.at({dropped.message, dropped.queue});
        const auto next = deliveries.upper_bound(dropped.count);
        if (next == deliveries.end()) return copy_named(dropped) + " never returns";
        const Duration away = history.deliveries[next->second].arrived_at - *dropped.dropped_at;
        if (away > within)
            return copy_named(dropped) + " returns after " +
                   std::to_string(away / milliseconds(1)) + " ms";
    }
    return std::nullopt;
}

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
