#include "tool/rabbitmq/mark.h"

#include <algorithm>
#include <set>

#include "base/hash.h"
#include "proto/amqp/properties.h"

namespace asterias::app::from_rabbitmq {
namespace {

using amqp::Property;

amqp::Properties properties_in(const queue::Imported& message) {
    return amqp::Properties::read(message.properties).value_or(amqp::Properties());
}

}  // namespace

uint64_t fingerprint_of(const queue::Imported& message) {
    amqp::Properties properties = properties_in(message);
    amqp::Table headers = properties.headers();
    std::erase_if(headers, [](const amqp::Field& field) {
        return field.name.view() == "x-delivery-count" || field.name.view() == "x-acquired-count";
    });
    properties[Property::Headers].reset();
    amqp::Writer all;
    all.short_text(message.exchange.view()).short_text(message.routing_key.view());
    all.u64(amqp::fingerprint_of(amqp::write_table(headers))).u64(stable_hash(message.body.view()));
    return stable_hash(all.raw(properties.write().view()).view());
}

bool has_message_id(const queue::Imported& message) {
    return !properties_in(message)[Property::MessageId].value_or(Bytes()).empty();
}

std::vector<bool> stored_already(std::span<const Delivery> deliveries, const Mark& mark) {
    std::vector<bool> stored(deliveries.size());
    std::set<uint64_t> others(mark.fingerprints.begin(), mark.fingerprints.end());
    if (others.empty() || others.size() < mark.fingerprints.size()) return stored;
    std::vector<size_t> matches;
    for (size_t i = 0; i < deliveries.size(); ++i) {
        const queue::Imported& message = deliveries[i].message;
        if (!deliveries[i].is_redelivered || !deliveries[i].has_body()) continue;
        const uint64_t fingerprint = fingerprint_of(message);
        if (fingerprint != mark.fingerprints.back()) {
            if (!others.extract(fingerprint)) continue;
            stored[i] = has_message_id(message);
            matches.push_back(i);
            continue;
        }
        // A later message can overtake the witness only if it has another priority.
        const auto priority = properties_in(message)[Property::Priority];
        const bool is_unacknowledged = std::ranges::any_of(matches, [&](size_t match) {
            return properties_in(deliveries[match].message)[Property::Priority] == priority;
        });
        stored[i] = is_unacknowledged || has_message_id(message);
        for (const size_t match : matches)
            stored[match] = stored[match] || is_unacknowledged;
        break;
    }
    return stored;
}

}  // namespace asterias::app::from_rabbitmq
