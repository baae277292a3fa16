// edge/kafka/exchange.h: one request and its response, as the handler of an API sees them.
// 1. A handler runs to its end, even if its client goes away. Its waits end then.
// 2. The next request of the connection begins when the handler has ended. Only Produce overlaps.
// Threading: one shard.
#pragma once

#include <map>

#include "edge/kafka/cluster/brokers.h"
#include "edge/kafka/limits.def"
#include "edge/kafka/records/appends.h"
#include "edge/kafka/store.h"
#include "edge/shared/users/logins.h"
#include "facet/rights/acls.h"
#include "port/scope.h"
#include "port/shard.h"
#include "port/sync.h"
#include "proto/kafka/messages.h"
#include "proto/kafka/scram.h"

namespace asterias::edge_kafka {

// The state that the connections of one Kafka door share, and their limits.

// A connection may buffer this many bytes even if the door has reached kBuffersBytesMax.
inline constexpr size_t kSmallBytes = 64 * 1024;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &requests, &produced, &produced_bytes, &fetched_bytes, &refused_batches, &errors;
    Counter &throttled, &throttled_seconds;
    Gauge &connections, &waiting;
    Duration uncounted_pause{};  // below a second, and not yet in throttled_seconds
};

struct KafkaParts {
    KafkaParts(edge::Gateway& owner, Options settings, port::Scope& tasks);

    // Logs why a connection is closed, at most once a second.
    void report_closed(const port::PeerIdentity& peer, std::string_view why);
    // Logs why a request is refused if the response carries only a code, at most once a second.
    void report_refusal(const port::PeerIdentity& peer, std::string_view why);
    // A node that is cut off from the majority does not use up the long timeouts of requests, so
    // that its clients soon move to other nodes.
    void give_up_if_cut_off();

    edge::Gateway& gateway;
    const Options options;
    Metrics metrics;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    Store store{gateway};
    std::map<kv::Facet, Intake> intakes;  // by group, so that a stalled group delays no other
    KafkaNotifications kafka_notifications{gateway};
    Brokers brokers{gateway, options, kafka_notifications};
    // The bytes held by unanswered requests, and by responses that clients have not read.
    size_t request_bytes = 0, response_bytes = 0;
    size_t session_partitions = 0;  // in all fetch sessions
    int32_t last_session = 0;
    // The bytes of batches validated in the event loop turn at the time `checked_at`.
    size_t checked_bytes = 0;
    Instant checked_at{};
    std::optional<Instant> reported_at, refusal_reported_at, majority_seen_at;
    // The door's coroutines. On closing, the door stops this scope and then awaits them.
    port::Scope& scope;
    Appends appends{store, scope, options.producer_retention};
};

// Divides a long loop of a handler into turns of the event loop.
//
//     for (Pacer pacer(shard); ...;) {
//         if (pacer.is_due()) co_await pacer.pause();
//
// Threading: one shard.
class Pacer {
public:
    // `shard` outlives this object.
    explicit Pacer(port::Shard& shard) : shard_(shard), since_(read()) {}

    bool is_due() const { return read() - since_ >= kWorkOfTurn; }
    // Waits as long as the work has taken, so that one request gets at most half of the shard.
    port::Task<> pause() {
        co_await port::sleep(shard_, read() - since_);
        since_ = read();
    }

private:
    static constexpr Duration kWorkOfTurn = milliseconds(1);

    Instant read() const {
        const auto stopwatch = shard_.clock().stopwatch();
        return stopwatch ? stopwatch() : shard_.clock().now();
    }

    port::Shard& shard_;
    Instant since_;
};

using kafka::Api, kafka::ApiKey, kafka::Code, kafka::Fault, rights::Action;

class FetchSession;
struct Allowance;
struct Resting;

// The state of a connection that handlers need. It lasts until the last of them has ended.
struct Line {
    enum class Login : uint8_t { Due, Chosen, ChosenBare, Done, Failed };

    // Rises with each new connection of this door. It is also the stream of its commands.
    uint64_t id = 0;
    port::PeerIdentity peer{};
    std::optional<edge::User> user{};  // set for all APIs but those of the login
    edge::Seat seat{};
    Login login = Login::Due;  // by SASL
    std::string mechanism{};
    std::unique_ptr<kafka::ScramDialogue> scram{};  // between the two steps of that mechanism
    edge::Guard::GiveUp give_up_login{};
    std::shared_ptr<Allowance> allowance{};     // null if the cluster has no quotas
    Instant muted_until{};                      // by a quota; no request begins before this time
    Instant search_failed_at = Instant::min();  // for topics or for the coordinator
    std::shared_ptr<FetchSession> fetch_session{};
    std::shared_ptr<Resting> resting{};  // if its last fetch has found nothing
    // Requests count from 1. The last is the latest Produce that a client may repeat, or 0.
    uint64_t begun = 0, answered = 0, failed_produce = 0;
    Refusals refusals{};
    // So many requests may still send a batch again. A new one would overtake them, and so waits.
    size_t settling = 0;
    bool is_gone = false;                 // the client sends nothing more
    std::function<void()> on_progress{};  // of the connection, while that exists
};

class Exchange {
public:
    // `request` is at the body.
    Exchange(KafkaParts& shared, std::shared_ptr<Line> connection, const Api& row,
             kafka::Header head, kafka::Reader request, size_t request_bytes);
    Exchange(const Exchange&) = delete;
    ~Exchange();

    port::Task<kv::Reply> run(kv::Command command) {
        return parts.store.run(std::move(command), stream(), timeout);
    }
    // Also serves reads of the internal topic (coordinator/offsets_topic.h).
    port::Task<std::vector<kv::Reply>> run_all(std::vector<kv::Command> commands);
    execute::StreamId stream() const { return execute::StreamId(line->id); }
    // A wait that ends when the client goes away.
    Wait new_wait() const;
    Instant now() const;
    // Takes the request's own timeout. Without a positive one, `command-timeout` applies.
    void allow(int32_t timeout_ms);
    // librdkafka repeats Metadata and FindCoordinator without awaiting the answers. If each of them
    // waited for a timeout, its other requests would never be served. So a node that is cut off
    // does not search again just after a search of the same connection has failed.
    bool may_search() const;

    // The result must not be kept across a wait, in which the user's rights may change.
    rights::Subject subject() const { return line->user->subject(line->peer.address_for_rights()); }
    // An action on the cluster takes no name. permits() also records a refusal in the audit log.
    bool allows(Action action, std::string_view name = {}) const {
        return subject().may(action, name);
    }
    bool permits(Action action, std::string_view name = {});
    // Whether the user may learn that the topic exists.
    bool sees(std::string_view topic) const { return allows(Action::DescribeTopic, topic); }
    // Counts the memory that the response takes so far. If the door has no room for it, this
    // returns false from then on, and the connection closes without the response.
    bool may_hold(size_t response_bytes);
    bool may_add(size_t response_bytes) { return may_hold(held_bytes_ + response_bytes); }
    size_t held_bytes() const { return held_bytes_; }
    // Counts the memory of the decoded request, which can be many times its size.
    void count_elements();
    // Produce has sent its commands, so the next Produce may begin.
    void let_next_begin();

    KafkaParts& parts;
    const std::shared_ptr<Line> line;
    const Api& api;
    const kafka::Header header;
    const int16_t version;  // 0 if ApiVersions has come in a version that is too high
    const uint64_t number = ++line->begun;
    const size_t bytes;  // of the request
    kafka::Reader in;
    kafka::Writer out;
    Duration timeout;  // for each command

    bool has_response = true;
    bool is_bare = false;  // a token of SASL, without headers
    std::string closes{};  // if not empty: why the connection closes behind the response
    bool lets_next_begin = false, has_ended = false;

private:
    size_t held_bytes_ = 0, decoded_bytes_ = 0;
    bool has_recorded_ = false, lacks_room_ = false;
};

}  // namespace asterias::edge_kafka
