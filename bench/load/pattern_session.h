// A session of the load generator that sends any RESP commands, made from a pattern (`--commands`).
// An operation fails if a reply is an error, null or an empty array, or if WAIT answers 0.
#pragma once

#include <functional>

#include "base/result.h"
#include "tool/load/session.h"

namespace asterias::load {

using MakeSession = std::function<std::unique_ptr<Session>(const std::string& endpoint)>;

// InvalidArgument: an unknown placeholder, or no command.
Result<MakeSession> pattern_sessions(const std::string& pattern, uint64_t seed);

}  // namespace asterias::load
