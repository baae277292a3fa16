// edge/proxy/cache/reuse.h: what one request of a route with a cache takes from it, or gives to it.
// Keys and Vary use the head that the service would receive, so no header rule, hook or trusted
// balancer can make two requests that the service tells apart look alike.
// Threading: one shard.
#pragma once

#include "edge/proxy/exchange.h"
#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {

class Reuse {
public:
    enum class Next : uint8_t { Use, Forward, Wait, Refuse };
    struct Subject {
        RoutePtr route;
        std::string head;          // from write_request()
        std::string host, target;  // the target is in normal form
        std::string user;          // empty without a login
        bool is_encrypted;
    };
    struct Answer {
        caching::Head head;
        Bytes body;
    };

    // `request` is that of the client, with its credentials.
    Reuse(ProxyParts& parts, Subject subject, const http::Message& request);
    Reuse(const Reuse&) = delete;
    ~Reuse() { stop(); }

    // With Wait, `again` is called later, unless stop() comes first. With Refuse, the request has
    // only-if-cached, and the cache has nothing for it.
    Next look_up(Instant deadline, const std::function<void()>& again);
    // After Forward: gives the head for the service the conditions of the cache.
    void rewrite(std::string& head);
    // After Use: returns the part that validates the response in the background, or null.
    std::unique_ptr<Reuse> hand_over(const http::Message& request);

    // These two return true if the client gets answer() in place of what the service has sent.
    bool take_head(const http::Message& response);
    bool take_failure(bool blames_service);
    // Returns whether the piece is kept.
    bool take_piece(const Bytes& piece);
    void take_end();
    // Ends a wait. A fill goes to the next request that waits.
    void stop();

    bool has_answer() const { return has_answer_; }
    // Requires: has_answer().
    Answer answer(const http::Message& request) const;

private:
    caching::Policy policy() const;
    int64_t wall_seconds() const { return parts_.shard.clock().wall().millis() / 1000; }
    Duration held() const { return std::max(parts_.now() - old_->arrived, Duration()); }
    std::string resource_of(std::string_view target) const;
    std::string base_key() const;
    Next wait(Instant deadline, const std::function<void()>& again);
    void invalidate(const http::Message& response);
    bool renew(const http::Message& response);
    bool prepare(const http::Message& response);
    void store(std::shared_ptr<const Stored::Body> body);
    void give_up();
    void finish(Cache::Ending ending);

    ProxyParts& parts_;
    const Subject subject_;
    http::Message sent_;  // views into subject_.head
    const caching::Wish wish_;
    std::string key_;
    Cache::Ticket ticket_;
    Instant sent_at_{};
    bool is_new_ = false;         // the cache has not seen this key before
    bool is_tired_ = false;       // it has waited long enough
    bool is_background_ = false;  // no client waits for the response
    bool validates_ = false, has_answer_ = false;
    std::shared_ptr<const Stored> old_;
    std::optional<caching::Head> validated_;  // the head of old_, updated for this client
    std::shared_ptr<Stored> new_;
    std::shared_ptr<Stored::Body> new_body_;
    BytesBuilder filling_;
    std::shared_ptr<Cache::Waiter> waiter_;
    edge::Timer patience_{parts_.shard};
};

// Validates a cached response while clients still receive it (stale-while-revalidate, RFC 5861).
// Threading: one shard.

// `reuse` is from Reuse::hand_over(), and `plan` is that of the client's request. The work outlives
// that request. If too many are running, a later request starts it again.
void start_refresh(ProxyParts& parts, std::unique_ptr<Reuse> reuse, Exchange::Plan plan);

}  // namespace asterias::edge_proxy
