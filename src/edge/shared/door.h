// edge/shared/door.h: the server of one protocol, as the node that opens it sees it. The row DOOR
// in the door's rows.def registers it (edge/all/rows.def).
// Threading: a door belongs to one shard.
#pragma once

#include <functional>
#include <memory>

#include "base/limits.h"
#include "port/net.h"
#include "port/shard.h"
#include "port/task.h"

namespace asterias::edge {

// How a door takes connections.
struct Acceptor {
    port::AcceptHandler accept;
    // If this is empty, a node with a certificate gives only TLS connections to `accept`. Else it
    // gives them to this one, and plain ones to `accept`.
    port::AcceptHandler encrypted{};
    // The door has so many descriptors for itself. With 0, it uses those that other doors leave.
    size_t connections_max = 0;
    // Counts a connection beyond connections_max, and returns what is sent to it.
    std::function<std::string_view()> refuse{};
    // Without `encrypted`: what a plain connection receives once the cluster is closed. Not empty.
    std::string_view needs_tls = "this port takes only TLS\r\n";
    bool offers_http2 = false;        // in the handshake of TLS, where clients of gRPC ask for it
    bool is_never_encrypted = false;  // its protocol has no secrets, and its clients no TLS
};

struct DoorOptions {
    port::Address address;
    // If this is empty, the door listens as the network of its shard does, without TLS.
    std::function<Result<std::unique_ptr<port::Listener>>(const port::Address&, Acceptor)> listen{};
    // For how many connections of this door the process has descriptors now.
    std::function<size_t()> descriptors = [] { return SIZE_MAX; };

    Result<std::unique_ptr<port::Listener>> listener(port::Shard& shard, Acceptor acceptor) const {
        return listen ? listen(address, std::move(acceptor))
                      : shard.net().listen(address, std::move(acceptor.accept));
    }
};

class Door {
public:
    virtual ~Door() = default;  // closes all connections

    virtual Result<void> listen() = 0;
    // Requires: the door has a port, and listens.
    virtual port::Address address() const { return {}; }
    // Each takes one descriptor.
    virtual size_t connections() const { return 0; }
    // How much of its limits the door uses on this shard.
    virtual limits::Uses uses() const { return {}; }
    // Another door has taken a descriptor. A door that borrows them ends a connection if it has
    // more than DoorOptions::descriptors allows.
    virtual void shed() {}
    // The options of the gateway have changed.
    virtual void tune() {}
    // Takes no more requests, and sends the answers that it owes, as far as that is possible soon.
    virtual port::Task<> close() = 0;
};

}  // namespace asterias::edge
