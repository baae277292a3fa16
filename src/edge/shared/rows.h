// edge/shared/rows.h: properties of a command that doors derive from its row in the command table.
#pragma once

#include <array>

#include "base/metrics.h"
#include "proto/resp/command_table.h"
#include "proto/resp/request.h"

namespace asterias::edge {

// Returns the command that is wrapped in an ASTERIAS.REQUEST, FENCE or WITH request.
resp::Request wrapped_in(resp::CommandId outer, const resp::Request& request);
// Returns the spec that decides whether the request writes. For ASTERIAS.WITH around a permitted
// command, this is the inner command's spec. Otherwise it is `spec`.
const resp::CommandSpec& acting_row(const resp::CommandSpec& spec, const resp::Request& request);

// Returns true if the command may change data or send a message.
bool writes(const resp::CommandSpec& spec);
// Returns true if a read-only user may not run the command.
bool needs_all_rights(const resp::CommandSpec& spec);
// Returns true if the command changes the stored users.
bool changes_users(const resp::CommandSpec& spec);
// Returns true if the command changes the users or saves them to a file, and so replies later.
bool awaits_users(const resp::CommandSpec& spec);
// Returns true if the command uses or changes connection state, and so cannot be part of a Call.
bool needs_connection(const resp::CommandSpec& spec);
// How a command may join a transaction, as its feature declares it (edge/all/rows.def).
enum class Joins : uint8_t {
    AsInRedis,  // the command belongs to no feature
    Never,
    WithKeys,  // if any command of the transaction is malformed, none takes effect
    Alone,     // like WithKeys, but only with other Alone commands, and without WATCH
};
struct Joining {
    Joins joins;
    std::string_view if_mixed{};  // for Alone: the error of a transaction that breaks the rule
};
Joining joining_of(const resp::CommandSpec& spec);
// Returns true if the command may be wrapped in ASTERIAS.FENCE or ASTERIAS.WITH.
bool takes_fence(const resp::CommandSpec& spec);
inline constexpr std::string_view kTakesNoFence =
    "ERR a fencing token works only for commands that name their keys";

// Latency histograms for the commands of all doors, by command family. Threading: any shard.
class Durations {
public:
    explicit Durations(Registry& registry);
    void record(const resp::CommandSpec& spec, uint64_t micros) const {
        of_command_[static_cast<size_t>(spec.id)]->record_micros(micros);
    }

private:
    std::array<Histogram*, resp::kCommandCount> of_command_{};
};

}  // namespace asterias::edge
