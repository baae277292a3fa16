// edge/mqtt/inflow.h: the input of a port::Connection that is no socket. It shows bytes to the
// handler by the rules of port/net.h, and reports the end after them. The owner bounds the bytes,
// by pausing its own source. Threading: one shard.
#pragma once

#include "edge/shared/lifetime.h"
#include "port/net.h"

namespace asterias::edge_mqtt {

class Inflow {
public:
    // The handler outlives this object, and does not destroy it inside a call.
    Inflow(port::Shard& shard, port::ConnectionHandler& handler)
        : shard_(shard), handler_(&handler) {}

    // The owner appends here, and then calls show().
    BytesBuilder& fresh() { return fresh_; }
    void show();
    // No further bytes follow. `report` is called after the handler has seen all.
    void end(port::Callback report);
    void pause(bool paused);
    // The handler is not called any more.
    void stop() { handler_ = nullptr; }

private:
    port::Shard& shard_;
    port::ConnectionHandler* handler_;
    Bytes rest_;  // shown, and not consumed
    BytesBuilder fresh_;
    size_t wanted_ = 0;
    port::Callback report_end_;
    bool is_paused_ = false, shows_again_ = false, has_ended_ = false;
    edge::Anchor<Inflow> anchor_{*this};
};

}  // namespace asterias::edge_mqtt
