// facet/ap/rules.h: which commands a keyspace of the mode `ap` takes, and what each concerns.
#pragma once

#include <optional>
#include <string>

#include "core/store/op.h"
#include "facet/ap/ids.h"
#include "facet/ap/limits.def"

namespace asterias::ap {

// The error for a command that needs coordination or exceeds a limit. Not for those on all keys.
std::optional<std::string> refusal_of(const kv::Command& command);

// The command itself, or the one that a request over HTTP has joined with the version of its key.
const kv::Command& main_of(const kv::Command& command);
// In lower case. Empty for a read without a row.
std::string_view name_of(const kv::Command& command);
// Its effect is to take something away, so it depends on what its copy has seen.
bool removes(const kv::Command& command);
// The type of key that a write is for, or Kind::None if it is for all types.
Kind kind_written_by(const kv::Command& command);
// The ids below which the cells lie that the command reads or changes. Requires: it has one key.
std::vector<Bytes> parts_of(const kv::Command& command);

struct ScoreOptions {
    size_t words = 0;  // that they take
    bool is_conditional = false, greater = false, less = false, changed = false, adds = false;
};
ScoreOptions score_options(const kv::Command& zadd);

}  // namespace asterias::ap
