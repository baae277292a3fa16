// edge/kafka/records/fetch.h: Kafka's Fetch request, and its sessions.
#pragma once

#include <map>

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

// Kafka's fetch sessions (KIP-227). Within a session, a request names only the partitions that have
// changed, and the response only those that have news.
// 1. A session belongs to one connection, and ends with it. On a new connection, a client gets
//    FETCH_SESSION_ID_NOT_FOUND, and begins a new session.
// 2. Partitions that have had records come last, so that all get their turn under a size limit.
// Threading: one shard.
class FetchSession {
public:
    // Opens, continues or closes the session of the connection. Afterwards, `request` names all
    // partitions to read, and its `session` is the ID for the response, or 0 for none.
    static Code begin_fetch(Exchange& exchange, kafka::fetch::Request& request);
    // Notes what the client learns. After the first fetch, removes the partitions without news.
    void end_fetch(kafka::fetch::Response& response);

    // `parts` must outlive the session.
    FetchSession(KafkaParts& parts, int32_t id) : parts_(parts), id_(id) {}
    FetchSession(const FetchSession&) = delete;
    ~FetchSession() { parts_.session_partitions -= size_; }

private:
    struct Partition {
        kafka::fetch::AskedPartition asked{};
        std::tuple<int64_t, int64_t, int64_t> told{-1, -1, -1};  // end, stable and start offset
        uint64_t served_at = 0;  // the number of the last fetch that has returned records
    };
    // A topic has either an ID or a name.
    using Key = std::pair<kafka::Uuid, std::string>;
    static Key key_of(const auto& topic) { return {topic.id, topic.id ? "" : topic.name}; }

    void take(const kafka::fetch::Request& request);
    std::vector<kafka::fetch::AskedTopic> all_topics() const;

    KafkaParts& parts_;
    const int32_t id_;
    int32_t next_epoch_ = 0;
    bool has_ids_ = false;
    uint64_t fetches_ = 0;
    size_t size_ = 0;
    std::map<Key, std::map<int32_t, Partition>> topics_;
};

}  // namespace asterias::edge_kafka
