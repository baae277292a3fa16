// edge/shared/rows.h: what every door derives from the row of a command.
#pragma once

#include <array>

#include "base/metrics.h"
#include "proto/resp/command_table.h"
#include "proto/resp/request.h"

namespace asterias::edge {

// The words of the command inside a request of ASTERIAS.REQUEST, FENCE or WITH.
resp::Request wrapped_in(resp::CommandId outer, const resp::Request& request);
// The row that says whether the request writes: for ASTERIAS.WITH that of the command inside, if
// it can run there, and else `spec`.
const resp::CommandSpec& acting_row(const resp::CommandSpec& spec, const resp::Request& request);

// It may change data, or send a message.
bool writes(const resp::CommandSpec& spec);
// A user who may only read cannot run it.
bool needs_all_rights(const resp::CommandSpec& spec);
// It changes the stored users.
bool changes_users(const resp::CommandSpec& spec);
// That, or it writes them to a file; its reply comes later.
bool awaits_users(const resp::CommandSpec& spec);
// It changes or uses the state of its connection, so it has no meaning in a Call.
bool needs_connection(const resp::CommandSpec& spec);
// Whether a command may be part of a transaction, by the rows of its feature (edge/all/rows.def).
enum class Joins : uint8_t {
    AsInRedis,  // the command belongs to no feature
    Never,
    WithKeys,  // if any command of the transaction is malformed, none takes effect
    Alone,     // the same, but only with other commands of this kind, and without WATCH
};
struct Joining {
    Joins joins;
    std::string_view if_mixed{};  // for Alone: the error of a transaction that breaks the rule
};
Joining joining_of(const resp::CommandSpec& spec);
// A fencing token can guard it, and ASTERIAS.WITH can give it a choice.
bool takes_fence(const resp::CommandSpec& spec);
inline constexpr std::string_view kTakesNoFence =
    "ERR a fencing token works only for commands that name their keys";

// The durations of the commands of all doors, by family. Threading: any shard.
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
