// facet/lock/requests.h: the commands on leases, locks and process groups as data. The gateway
// reads their words to refuse bad ones at once, and the leader reads them again.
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
    Bytes name{}, lease{};  // the name may be a prefix
    Bytes value{};          // or a label, or a message
    Bytes after{};          // a name or a token
    Mode mode = Mode::Exclusive;
    uint64_t limit = 0;     // of a semaphore or a barrier
    uint64_t position = 0;  // in a group
    uint64_t count = 100;
    int64_t ttl_ms = 0;
    std::optional<int64_t> wait_ms{};  // 0 is for ever
    bool stays = false;
};
grammar::Table command_table();
// Errors: InvalidArgument, with a whole error reply.
Result<Request> read_request(const kv::CommandView& command);
Result<> check_lease(const Bytes& id);

// These names get an event when a lease gets a lock, loses a place or ends; when a lock gets a new
// token; and when a group has news.
Bytes bell_of_lease(const Bytes& id);
Bytes bell_of_lock(const Bytes& name);
Bytes bell_of_group(const Bytes& name);

// How a gateway goes on with a command whose reply was nil.
struct Waiting {
    std::optional<Duration> most;  // nullopt: for ever
    Bytes bell;
    kv::Command look;                    // a read, whose reply is that of the command unless nil
    std::optional<kv::Command> give_up;  // when the time is over
};
// nullopt: it does not wait.
std::optional<Waiting> waiting_of(const kv::Command& command);

}  // namespace asterias::lock
