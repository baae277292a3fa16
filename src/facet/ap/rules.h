// facet/ap/rules.h: which commands a keyspace in `ap` mode accepts, and which cells each touches.
#pragma once

#include <optional>
#include <string>

#include "core/store/op.h"
#include "core/store/reply/reply.h"
#include "facet/ap/ids.h"
#include "facet/ap/limits.def"

namespace asterias::ap {

// Returns an error if a command on named keys needs coordination or exceeds a limit.
std::optional<kv::Reply> refusal_of(const kv::Command& command);

// Unwraps a command that an HTTP request has batched with a read of its key's version.
const kv::Command& main_of(const kv::Command& command);
// Returns the name in lower case, or an empty name for a read without a row in the command table.
std::string_view name_of(const kv::Command& command);
// True if the command removes data, so that its effect depends on what the replica has seen.
bool removes(const kv::Command& command);
// Returns the type of key that a write applies to, or Kind::None if it applies to all types.
Kind kind_written_by(const kv::Command& command);
// Returns the id prefixes of the cells that the command touches. Requires: the command has one key.
std::vector<Bytes> parts_of(const kv::Command& command);

struct ScoreOptions {
    size_t words = 0;  // how many arguments the options take
    bool is_conditional = false, greater = false, less = false, changed = false, adds = false;
};
ScoreOptions score_options(const kv::Command& zadd);

}  // namespace asterias::ap
