// facet/route/delivery.h: the rule by which a queue or a feed calls a service. edge/queue/delivery
// carries it out, and docs/guide/calls.md describes its members.
// Threading: values and pure functions.
#pragma once

#include "facet/route/rules.h"

namespace asterias::route {

struct Delivery {
    // { prefix = "order:" }
    struct Feed {
        std::string by;  // key, prefix or keyspace
        std::string text;
    };

    std::string service;
    std::string queue{};  // with a feed, it is delivery:NAME unless it is given
    std::optional<Feed> feed{};
    std::string method = "POST", path = "/";
    Duration timeout = seconds(30);  // of one call
    Duration lease = seconds(10);    // after which the messages of a dead node return
    uint32_t concurrency = 4;        // calls at a time on each node
};

Read<Delivery> read_delivery(std::string_view name, const json::Value& document);
// The queue whose only message is the cursor of the feed.
std::string cursor_queue_of(std::string_view name);

}  // namespace asterias::route
