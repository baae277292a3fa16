// edge/shared/feature.h: the part of a feature, such as queues or files, in the gateway of one
// shard. The object holds the feature's state for that shard, and starts the commands of its group.
// The row FEATURE in the feature's rows.def registers it (edge/all/rows.def).
// Threading: one shard. The gateway owns the object, and destroys it after all clients.
#pragma once

#include "edge/shared/context.h"
#include "service/execute/script_gateway.h"

namespace asterias::edge {

// The notification key that a blocked command waits on. An event on that key wakes the command.
struct NotificationKey {
    std::string key;
    uint64_t wait_ms = 0;  // 0 means no time limit
    // The keyspace that sends the event, unless it is that of the command. It may change meanwhile.
    kv::Facet facet = kv::Facet::None;
};

class Feature {
public:
    virtual ~Feature() = default;

    // Starts a command outside a transaction, with one call of Client::refuse(), send() or begin().
    // By default, the command goes to the store, and waits as notification_key_of() describes.
    virtual void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
                       Show show);
    // Returns the notification key of a blocking command, or nothing if it does not ask to wait.
    // While the store answers nil, the command runs again after each event on that key.
    virtual std::optional<NotificationKey> notification_key_of(const kv::Command&) const {
        return std::nullopt;
    }

    // If intercepts() returns true, the request goes to intercept() instead of the store. The
    // gateway asks about each request that contains a call of a facet, and about all requests while
    // Gateway::held_streams is above 0.
    virtual bool intercepts(const execute::Request&) const { return false; }
    virtual void intercept(execute::Request, execute::Completion) {}

    // Returns the placer for the calls of one script of this client, or null if scripts cannot call
    // the feature.
    virtual std::unique_ptr<execute::Placer> placer_for(Gateway&, uint64_t /*client*/,
                                                        const kv::ClientRequest&) {
        return nullptr;
    }
};

using MakeFeature = std::unique_ptr<Feature> (*)(Gateway&);

}  // namespace asterias::edge
