// edge/proxy/reuse.h: what one request of a route with a cache takes from it, or gives to it.
// Threading: one shard.
#pragma once

#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {

class Reuse {
public:
    enum class Next : uint8_t { Use, Forward, Wait };
    struct Asking {
        const http::Message& request;
        std::string_view user;  // empty without a login
        bool is_encrypted;
        Instant deadline;
    };

    Reuse(Parts& parts, const Route& route, std::string_view host, std::string_view target);
    Reuse(const Reuse&) = delete;
    ~Reuse() { stop(); }

    // With Wait, `again` is called later, unless stop() comes first.
    Next look_up(const Asking& asking, const std::function<void()>& again);
    // Requires: look_up() has returned Use.
    const Stored& stored() const { return *used_; }
    bool is_filling() const { return fill_ != 0; }

    void take_head(const http::Message& request, const http::Message& response,
                   std::string_view text);
    // Returns whether the piece is kept.
    bool take_piece(const Bytes& piece);
    void take_end();
    void take_failure();
    // Ends a wait. A fill goes to the next request that waits.
    void stop();

private:
    void finish(std::shared_ptr<const Stored> stored, Duration time);

    Parts& parts_;
    const Duration longest_;
    const std::string resource_;  // the beginning of the keys of all its variants
    std::string key_;
    uint64_t fill_ = 0;
    Duration freshness_{};
    bool is_tired_ = false;  // it has waited long enough
    std::shared_ptr<Stored> filled_;
    std::shared_ptr<const Stored> used_;
    std::shared_ptr<Cache::Waiter> waiter_;
    edge::Timer patience_{parts_.shard};
};

}  // namespace asterias::edge_proxy
