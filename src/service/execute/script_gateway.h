// service/execute/script_gateway.h: what the scripts that run on a shard need from its gateway.
// Threading: that shard.
#pragma once

#include <functional>
#include <optional>
#include <span>

#include "base/time.h"
#include "core/store/reply/reply.h"
#include "service/execute/placer.h"

namespace asterias::execute {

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
