// facet/mqtt/survey.h: the reply of `asterias mqtt`. It has no payloads.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct MqttSurvey {
    struct Totals {
        uint64_t sessions = 0, connected = 0, subscriptions = 0, waiting = 0, retained = 0,
                 dropped = 0;
        JSON_FIELDS(sessions, connected, subscriptions, waiting, retained, dropped)
    };
    struct Session {
        std::string client, user;
        uint64_t node = 0;  // 0 while the client is away
        uint64_t age_s = 0, subscriptions = 0, waiting = 0, waiting_bytes = 0, dropped = 0;
        std::optional<uint64_t> expiry_s{};  // nothing for never
        std::optional<std::string> will{};   // its topic
        JSON_FIELDS(client, user, node, age_s, subscriptions, waiting, waiting_bytes, dropped,
                    expiry_s, will)
    };
    struct Subscription {
        std::string filter;
        uint64_t qos = 0;
        JSON_FIELDS(filter, qos)
    };
    struct Retained {
        std::string topic;
        uint64_t qos = 0, bytes = 0, age_s = 0;
        JSON_FIELDS(topic, qos, bytes, age_s)
    };
    struct Feed {
        std::string name, filter, queue, topic, trouble;
        uint64_t waiting = 0, moved = 0;
        JSON_FIELDS(name, filter, queue, topic, trouble, waiting, moved)
    };

    Totals totals;
    std::vector<Session> sessions;
    std::vector<Subscription> subscriptions;
    std::vector<Retained> retained;
    std::vector<Feed> feeds;
    bool more = false;
    std::optional<std::string> overflowing;  // a client that has just lost a message to its limit
    JSON_FIELDS(totals, sessions, subscriptions, retained, feeds, more, overflowing)
};

}  // namespace asterias::admin
