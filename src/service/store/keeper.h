// service/store/keeper.h: gives every node the ticket of the scheduled store (port/object_store.h),
// and opens that store.
// 1. A ticket travels only in calls between nodes. In a closed cluster, these have TLS, and only a
//    member that proves its key can make them.
// 2. Each node fetches the ticket that its catalogue names, so a node that joins later has it too.
// 3. A node deletes a ticket only if the newest catalogue does not name it, and if no command can
//    still be about to record it.
// Threading: shard 0.
#pragma once

#include <functional>
#include <map>

#include "base/log.h"
#include "core/trust/identity.h"
#include "port/object_store.h"
#include "service/cluster/access.h"
#include "service/cluster/calls.h"

namespace asterias::node {

class StoreKeeper {
public:
    // Returns the ID of the ticket that a catalogue names, or an empty text.
    using Scheduled = std::function<std::string(const catalogue::Catalogue&)>;

    // Registers its calls. The references outlive the keeper.
    StoreKeeper(ClusterAccess& access, CallTable& calls, Scheduled scheduled, Log log);

    // Keeps promises 2 and 3 until the node closes.
    port::Task<> run();

    struct Installed {
        std::string id, target;
        bool is_encrypted = false;
    };
    // Gives a ticket to all nodes, and checks that each can write to the store and sees the same
    // files. The caller then records the ID in the catalogue, within a minute.
    // Errors: InvalidArgument, Conflict, Unavailable, Unsupported; the text says what to do.
    port::Task<Result<Installed>> install(Bytes ticket);

    // Opens the store of a ticket, and first fetches the ticket if this node lacks it.
    // Errors: Unavailable, Unsupported (the node has no StoreHost), Corrupt.
    port::Task<Result<port::StoreHost::Opened>> open(std::string id);

    // Returns the authority and the IDs of the master keys. The users are records of `system`, so
    // the stream has them. The authority's key is included only for an encrypted store.
    // Errors: Unavailable (this node has not fetched that key yet).
    Result<trust::Identity> identity(bool is_encrypted) const;

private:
    port::Task<Result<>> fetch(std::string id);
    port::Task<> forget_unused();
    port::Task<Result<>> check_from_all(std::string id, port::StoreHost::Opened store);
    port::Task<Result<Bytes>> answer_ticket(Bytes id);
    port::Task<Result<Bytes>> answer_check(Bytes payload);

    ClusterAccess& access_;
    port::StoreHost* const host_;
    const Scheduled scheduled_;
    Log log_;
    std::map<std::string, Instant> offered_until_;  // tickets that a command may still record
};

}  // namespace asterias::node
