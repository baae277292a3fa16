// edge/proxy/limiter.h: rate limits for the whole cluster, as keys of CL.THROTTLE in @limits.
// 1. A key has one command under way, which asks for all requests that have come meanwhile.
// 2. After a refusal, requests are refused here until the limit can have room again.
// 3. While the store does not answer, each node applies the limit by itself.
// Threading: one shard.
#pragma once

#include <deque>

#include "edge/proxy/node/board.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_proxy {

// What a request shows of its sender.
struct Sender {
    const http::Message* request;  // null for TCP
    std::string_view address, user;

    // Empty if the request has no such trait.
    std::string_view trait(const route::Trait& which) const;
};

class Limiter {
public:
    struct Claim {
        std::string key;
        route::Limit limit;
    };
    // `owner` is the key of the rule that has these limits.
    static void add_claims(std::vector<Claim>& to, const std::string& owner,
                           const std::vector<route::Limit>& limits, const Sender& sender);

    // Both outlive it.
    Limiter(edge::Gateway& gateway, Board& board) : gateway_(gateway), board_(board) {}

    // Takes from each limit in turn. `done` is called once, perhaps inside this call, with the
    // time to wait, or with 0 if the request may pass.
    using Done = std::move_only_function<void(Duration)>;
    void take(std::vector<Claim> claims, Done done);
    // Returns whether it still remembers a refusal.
    bool sweep();

private:
    struct Line {
        route::Limit limit;
        std::deque<Done> waiting{};
        bool is_asking = false;
        Instant refuses_until{}, retry_at{};
    };
    void take_one(const Claim& claim, Done done);
    void ask(const std::string& key, const route::Limit& limit, size_t count);
    void refuse_surplus(const std::string& key, size_t places, size_t asked);
    void take_answer(const std::string& key, size_t count, const kv::Reply& reply);

    edge::Gateway& gateway_;
    Board& board_;
    execute::StreamId stream_;
    std::map<std::string, Line> lines_;
    bool is_alone_ = false, is_probing_ = false;
    Instant next_probe_{};
    edge::Anchor<Limiter> anchor_{*this};
};

}  // namespace asterias::edge_proxy
