// edge/proxy/http2/trunk.h: the HTTP/2 connections of one shard to instances. A trunk carries the
// requests of many exchanges at once, each of which has chosen its instance by itself.
// 1. No request is sent before the instance's SETTINGS have arrived. So a request is certainly not
//    sent to an instance that does not speak HTTP/2, and never exceeds the instance's limit.
// 2. A trunk is destroyed in a later step of the turn, never inside a callback.
// Threading: one shard.
#pragma once

#include "edge/proxy/http2/multiplexer.h"
#include "edge/proxy/pool.h"
#include "edge/proxy/targets.h"

namespace asterias::edge_proxy {

struct ProxyParts;

// The callbacks may call the trunk.
class TrunkUser {
public:
    // The user must now call Trunk::open().
    virtual void on_trunk_ready() = 0;
    // After each of these two, the user is no longer on the trunk.
    virtual void on_trunk_full() = 0;
    virtual void on_unreachable(const Error& why, bool has_connected) = 0;
    // If the whole connection is lost, the event Closed has the reason as its text.
    virtual void on_stream(const http2::Event& event) = 0;

protected:
    ~TrunkUser() = default;
};

class Trunk final : public Multiplexer {
public:
    // `expected` is the number of users that may wait until the instance has named its limit.
    Trunk(ProxyParts& parts, Link::PoolAddress place, size_t expected);

    // `preamble` is a header of the PROXY protocol, or empty. May call the users before it returns.
    void connect(TargetPtr target, std::string preamble);
    // Requires: has_room(). May call on_trunk_ready() before it returns.
    void join(TrunkUser& user);
    http2::StreamId open(TrunkUser& user, std::string head, bool has_body);
    // Cancels the stream if it is still open. `stream` is 0 for a user that waits.
    void leave(TrunkUser& user, http2::StreamId stream);

private:
    friend class Trunks;
    static port::Task<> dial(ProxyParts& parts, edge::Weak<Trunk> self, TargetPtr target,
                             port::Address address, std::string preamble);
    bool has_room() const;
    bool is_idle() const { return users_.empty() && waiting_.empty(); }
    void close(const Error& why);

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { close({Errc::Closed, "it has closed the connection"}); }
    void on_closed(const Error& why) override { close(why); }
    void on_event(const http2::Event& event) override;
    void on_flushed() override;

    ProxyParts& parts_;
    const Link::PoolAddress place_;
    size_t expected_;
    std::unique_ptr<port::Connection> socket_;
    std::deque<TrunkUser*> waiting_;
    std::map<http2::StreamId, TrunkUser*> users_;
    Instant used_{};
    std::optional<Instant> silent_since_;  // the first request since the last received byte
    size_t cancellations_ = 0;
    Instant counted_until_{};  // when `cancellations_` begins again at 0
    bool is_ready_ = false, is_doubted_ = false, is_closed_ = false;
    bool is_private_ = false, is_encrypted_ = false;
    edge::Timer patience_;
    edge::Anchor<Trunk> lifetime_{*this};
};

class Trunks {
public:
    explicit Trunks(ProxyParts& parts) : parts_(parts) {}

    // Returns a trunk with room for another user, or null.
    Trunk* find(std::string_view host, uint16_t port, std::string_view trust) const;
    // The caller joins the new trunk, and then connects it.
    Trunk& add(const Link::PoolAddress& place);
    // Closes an idle trunk. Returns false if there is none.
    bool close_one();
    // Closes the trunks that have been idle for too long. Returns true if any remain.
    bool sweep();
    size_t size() const { return trunks_.size(); }

private:
    friend class Trunk;
    void retire(const Trunk& trunk);

    ProxyParts& parts_;
    std::multimap<Link::PoolAddress, std::unique_ptr<Trunk>, Link::ByPlace> trunks_;
    std::vector<std::unique_ptr<Trunk>> retired_;
    edge::Anchor<Trunks> anchor_{*this};
};

}  // namespace asterias::edge_proxy
