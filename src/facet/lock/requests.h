// facet/lock/requests.h: parses the commands on leases, locks and process groups. The gateway
// parses a command to refuse bad arguments early, and the leader parses it again.
#pragma once

#include <optional>
#include <string>

#include "base/time.h"
#include "core/store/calls.h"
#include "core/store/command.h"
#include "facet/lock/limits.def"
#include "facet/parse/grammar.h"

namespace asterias::lock {

enum class Call : int16_t {
#define ROWS_OF "facet/lock/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};
kv::Command command_of(Call call, std::vector<Bytes> words);

inline constexpr size_t kLeaseIdBytes = 24;

inline constexpr std::string_view kNoLease =
    "NOLEASE this lease has ended, and so has all that it held. Get a new one with LEASE.GRANT";

enum class Mode : uint8_t { Exclusive, Shared, Semaphore, Barrier };

struct Request {
    Bytes name{}, lease{};  // `name` may be a name prefix
    Bytes value{};          // a lock's value, a label or a message
    Bytes after{};          // the name or token after which results start
    Mode mode = Mode::Exclusive;
    uint64_t limit = 0;     // the size of a semaphore or a barrier
    uint64_t position = 0;  // a position in a process group's events
    uint64_t count = 100;
    int64_t ttl_ms = 0;
    std::optional<int64_t> wait_ms{};  // 0 means no timeout
    bool stays = false;
};
grammar::Table command_table();
// Errors: InvalidArgument, whose text is the complete error reply.
Result<Request> read_request(const kv::CommandView& command);
Result<> check_lease(const Bytes& id);

// These name notifications. A lease is notified when it gets a lock, loses its place or ends, a
// lock when it gets a new fencing token, and a process group when it has new events.
Bytes notification_of_lease(const Bytes& id);
Bytes notification_of_lock(const Bytes& name);
Bytes notification_of_group(const Bytes& name);

// Describes how a gateway waits after a blocking command has replied nil.
struct Waiting {
    std::optional<Duration> most;  // the timeout, or nullopt for none
    Bytes notification_key;
    kv::Command look;                    // a read to repeat; a non-nil reply ends the wait
    std::optional<kv::Command> give_up;  // sent when the timeout expires
};
// Returns nullopt if the command does not block.
std::optional<Waiting> waiting_of(const kv::Command& command);

}  // namespace asterias::lock
