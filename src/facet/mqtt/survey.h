// facet/mqtt/survey.h: the reply to `asterias mqtt`. It contains no message payloads.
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
        uint64_t node = 0;  // 0 while the client is disconnected
        uint64_t age_s = 0, subscriptions = 0, waiting = 0, waiting_bytes = 0, dropped = 0;
        std::optional<uint64_t> expiry_s{};  // empty if the session never expires
        std::optional<std::string> will{};   // the topic of the will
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
    std::optional<std::string> overflowing;  // a client whose full inbox recently lost a message
    JSON_FIELDS(totals, sessions, subscriptions, retained, feeds, more, overflowing)
};

}  // namespace asterias::admin
