// service/execute/placer.h: how the coordinator of a script learns which groups have the queues and
// topics that the script calls. Only the gateway's features know that.
// Threading: one shard. A placer serves one script, and may outlive its gateway.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "base/result.h"
#include "core/store/command.h"

namespace asterias::execute {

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

}  // namespace asterias::execute
