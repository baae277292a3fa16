// service/execute/script_gateway.h: what the scripts that run on a shard need from its gateway.
// Threading: that shard.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "core/store/command.h"
#include "core/store/reply/reply.h"

namespace asterias::execute {

// How the coordinator of a script learns which groups have the queues and topics that the script
// calls. Only the gateway's features know that.
// Threading: one shard. A placer serves one script, and may outlive its gateway.
struct PlacedCall {
    kv::Command command;
    std::vector<Bytes> words;  // as the script gave them; empty if the command is placed already
    // What the groups evaluate instead, each in that of its facet. Several pieces reply integers,
    // whose sum is the reply.
    std::vector<kv::Command> pieces{};
    std::function<void(kv::Reply&)> shape{};  // makes the reply that of the command, if it is set
};

// Each placer handles the calls of its own feature, and skips the others.
class Placer {
public:
    virtual ~Placer() = default;

    // False if place() needs a look_up() first.
    virtual bool knows(std::span<const PlacedCall>) const { return true; }
    // Calls `done` with an error reply, or with an empty text. It may wait for the locks of facets,
    // so the script must hold none. `done` is not called if the gateway is destroyed meanwhile.
    virtual void look_up(std::span<const PlacedCall>,
                         std::function<void(const std::string& error)> done) {
        done({});
    }
    // Sets the pieces. The context of an error is the reply that ends the script.
    virtual Result<> place(std::span<PlacedCall> calls) = 0;
    // Returns true if a group has refused the pieces because a place was out of date. Then the
    // placer no longer knows the places.
    virtual bool forgets_after(const kv::Reply& /*refusal*/) { return false; }
};
using Placers = std::vector<std::unique_ptr<Placer>>;

struct ScriptSettings {
    // busy-reply-threshold: a script that has run so long can be killed, and the commands behind it
    // are refused. 0 means never.
    uint32_t busy_after_ms = 5000;
    size_t script_memory_max = size_t{1024} * 1024 * 1024;  // script-memory-max
};

class ScriptGateway {
public:
    using Later = std::function<void(kv::Reply)>;

    virtual ScriptSettings settings() const = 0;
    // Runs a command about the node, such as INFO or PUBSUB, with all rights. If it returns
    // nullopt, `later` receives the reply in a later turn. Requires: the words are a valid command.
    virtual std::optional<kv::Reply> answer(std::span<const Bytes> words, Later later) = 0;
    // For the calls of queues and topics in one script, which this client has sent under this name.
    virtual Placers placers_for(uint64_t client, const kv::ClientRequest& identity) = 0;

protected:
    ~ScriptGateway() = default;
};

}  // namespace asterias::execute
