// edge/http/door.h: an HTTP/1.1 server for the routes that its owner adds, and for /v1/events.
// 1. A connection has one request under way at a time, so pipelined requests keep their order.
// 2. The body of a request is read only after the gate has accepted its head.
// 3. Bodies and unread answers are bounded for the door as a whole.
// Threading: one shard.
#pragma once

#include <deque>
#include <memory>

#include "edge/http/events.h"
#include "edge/http/options.h"
#include "edge/http/route.h"

namespace asterias::edge_http {

struct DoorParts;

class Door final : public edge::Door {
public:
    Door(port::Shard& shard, Options options, const Log& log);
    ~Door() override;

    void add(Route route);
    const std::deque<Route>& routes() const;
    Events& events();
    port::Shard& shard();

    Result<void> listen() override;
    port::Address address() const override;
    size_t connections() const override;
    void list(edge::Roll& roll) override;
    limits::Uses uses() const override;
    bool give_way() override;
    void tune() override;
    // Waits for the handlers that run.
    port::Task<> close() override;

private:
    size_t room() const;
    void accept(bool encrypted, std::unique_ptr<port::Connection> connection);

    const std::unique_ptr<DoorParts> parts_;
    std::unique_ptr<port::Listener> listener_;
    uint64_t next_session_ = 1;
};

}  // namespace asterias::edge_http
