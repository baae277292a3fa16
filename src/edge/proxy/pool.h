// edge/proxy/pool.h: the connections of one shard to instances. Threading: one shard.
#pragma once

#include <deque>
#include <map>
#include <tuple>

#include "edge/proxy/limits.def"
#include "edge/shared/lifetime.h"
#include "port/net.h"

namespace asterias::edge_proxy {

class Pool;

// A pooled connection. A socket's handler cannot change, so Link forwards the events to `user`.
class Link final : private port::ConnectionHandler {
public:
    struct PoolAddress {
        uint16_t port;
        std::string host, trust;
    };
    struct ByPlace {
        using is_transparent = void;  // NOLINT(readability-identifier-naming): as the library asks
        using Key = std::tuple<uint16_t, std::string_view, std::string_view>;
        static Key key_of(const PoolAddress& one) { return {one.port, one.host, one.trust}; }
        static const Key& key_of(const Key& key) { return key; }
        bool operator()(const auto& a, const auto& b) const { return key_of(a) < key_of(b); }
    };

    Link(Pool& pool, PoolAddress place, std::unique_ptr<port::Connection> own);
    ~Link() override;

    port::ConnectionHandler* user = nullptr;
    const std::unique_ptr<port::Connection> connection;
    bool is_reused = false;

private:
    friend class Pool;
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override;
    void on_drained() override;

    Pool& pool_;
    const PoolAddress place_;
    bool is_idle_ = false;
    Instant idle_since_{}, idle_until_{};
};

class Pool {
public:
    explicit Pool(port::Shard& shard) : shard_(shard) {}

    // Returns the most recently used connection if it has been idle for less than `age`, else null.
    std::unique_ptr<Link> take(std::string_view host, uint16_t port, std::string_view trust,
                               Duration age);
    // Returns a connection to the pool. Requires: the last response was read to its end.
    void give(std::unique_ptr<Link> link, Duration idle_time);
    // Closes the connection soon, but never inside one of its own callbacks.
    void retire(std::unique_ptr<Link> link);
    // Closes the idle connections that take() could return for these arguments.
    void drop(std::string_view host, uint16_t port, std::string_view trust);
    // Closes an idle connection. Returns false if there is none.
    bool close_one();
    // Closes the connections that have been idle for too long. Returns true if any remain.
    bool sweep();
    size_t size() const { return links_; }

private:
    friend class Link;
    using ByPlace = Link::ByPlace;
    void drop_idle(Link& link);

    port::Shard& shard_;
    size_t links_ = 0;
    std::map<Link::PoolAddress, std::deque<std::unique_ptr<Link>>, ByPlace>
        idle_;  // the oldest first
    std::vector<std::unique_ptr<Link>> retired_;
    edge::Anchor<Pool> anchor_{*this};
};

}  // namespace asterias::edge_proxy
