// edge/resp/client.h: a connection as every command sees it: what the client has chosen, the way in
// and the way out. It knows no single command; Session (session.h) adds those.
#pragma once

#include <memory>
#include <string>

#include "edge/resp/intake.h"
#include "edge/resp/parts.h"
#include "edge/resp/refusals.h"
#include "edge/resp/replies.h"

namespace asterias::edge_resp {

class CallConnection;

// All that the parts of a session may ask of it.
class Dispatcher {
public:
    // Runs a command that has passed all checks.
    virtual void perform(const resp::CommandSpec& spec, resp::Request&& request) = 0;
    // Runs a command of a transaction that is not for the store.
    virtual void run_part(const Queued& part, resp::ReplyWriter& out, bool silent) = 0;
    virtual void on_end() = 0;

protected:
    ~Dispatcher() = default;
};

struct Client {
    DoorParts& door;
    Dispatcher& dispatcher;
    const uint64_t id;
    const std::unique_ptr<port::Connection> connection;

    CallConnection* call = nullptr;  // the connection, if it is one of another door
    resp::ProtocolVersion version = resp::ProtocolVersion::Resp2;
    uint16_t database = 0;
    std::string name{};
    ReplyMode mode{};
    Instant active = door.now();  // when the last command came
    bool monitoring = false;      // set by Monitors
    bool ending = false;          // no more requests are read
    bool ended = false;           // set by end()

    Notes notes{door.recorder, *this};
    Replies replies{door, *this};
    Pushes pushes{*this};
    Refusals refusals{*this};
    Intake intake{door, *this};
    Anchor<Client> anchor{*this};

    // Ends when every reply is out.
    void finish() {
        ending = true;
        replies.write_ready();
    }
    // Ends at once. The client is destroyed later, never inside this call.
    void end() {
        if (!std::exchange(ended, true)) dispatcher.on_end();
    }
    // Wraps a callback, so that it does nothing once this client or its door is destroyed.
    template <typename Action>
    auto while_alive(Action action) const {
        return [parts = door.anchor.weak(), self = anchor.weak(), action](auto... arguments) {
            if (parts.get() && self.get()) action(std::move(arguments)...);
        };
    }
    template <typename Action>
    void after(Duration delay, Action action) const {
        door.shard.timers().after(delay, while_alive(action));
    }
};

}  // namespace asterias::edge_resp
