// facet/queue/requests.h: the commands on queues of the Redis port as data. The gateway reads their
// words to refuse bad ones at once and to check rights, and the leader reads them again.
#pragma once

#include <span>

#include "facet/parse/grammar.h"
#include "facet/queue/limits.def"
#include "facet/queue/settings.h"

namespace asterias::queue {

inline constexpr uint64_t kLeaseMsMin = 100;
inline constexpr uint64_t kListed = 100, kPeeked = 10;  // without COUNT

// The arguments and options of the commands.
grammar::Table command_table();

struct Request {
    Step step;
    std::vector<Bytes> receipts{};
    Bytes prefix{}, after{};
    std::optional<uint64_t> count{}, wait_ms{}, delay_ms{};
    bool is_dead = false, is_untried = false, is_declaration = false;
    // QUEUE.CREATE changes only the settings that it is given. A limit of 0 has become kNone.
    std::optional<uint64_t> lease_ms{}, backoff_ms{}, backoff_max_ms{}, attempts{}, max_length{},
        max_bytes{}, max_age_ms{}, dedup_ms{};
    std::optional<Overflow> overflow{};
    Bytes dead_queue{};  // a full name
};
// `words` follow the name of the command. Errors: InvalidArgument, with a whole error reply.
Result<Request> read_request(Call call, std::span<const Bytes> words);
inline Result<Request> read_request(const kv::CommandView& command) {
    return read_request(static_cast<Call>(command.number), command.values);
}

// A name, beside its first one, on which a step or a request needs a right.
struct Use {
    Bytes name;
    bool is_prefix = false;  // every name that begins so
};
// The right to write is needed for the places to which the step lets messages go. Unless the step
// publishes them, they are the messages of its own name, which it must be allowed to read.
std::vector<Use> destinations_of(const Step& step);

}  // namespace asterias::queue
