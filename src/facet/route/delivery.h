// facet/route/delivery.h: the rule by which a queue or a change feed calls a service. The module
// edge/queue/delivery makes the calls, and docs/guide/calls.md describes the fields.
// Threading: values and pure functions.
#pragma once

#include "facet/route/rules.h"

namespace asterias::route {

struct Delivery {
    // A change feed, written in a rule as { prefix = "order:" }.
    struct Feed {
        std::string by;  // "key", "prefix" or "keyspace"
        std::string text;
    };

    std::string service;
    std::string queue{};  // with a change feed, the default is delivery:NAME
    std::optional<Feed> feed{};
    std::string method = "POST", path = "/";
    Duration timeout = seconds(30);  // for each call
    Duration lease = seconds(10);    // a dead node's messages are redelivered after this time
    uint32_t concurrency = 4;        // concurrent calls per node
};

Read<Delivery> read_delivery(std::string_view name, const json::Value& document);
// Returns the name of the queue that stores the change feed's cursor as its only message.
std::string cursor_queue_of(std::string_view name);

}  // namespace asterias::route
