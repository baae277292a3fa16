// facet/keys/operations.h: evaluates the operations on keys of any type.
#pragma once

#include "core/store/run.h"

namespace asterias::kv {

// commands.cc
Reply ttl(Run& run);
Reply expire_at(Run& run);
Reply persist(Run& run);
Reply del(Run& run);
Reply exists(Run& run);
Reply type(Run& run);
Reply rename(Run& run);
Reply copy(Run& run);
Reply object(Run& run);
Reply version(Run& run);
// expect.cc
// From this command on, an error ends its batch, which has no effect then. That is so for
// ASTERIAS.EXPECT, and for the commands on queues.
bool makes_errors_fatal(const Command& command);
inline constexpr std::string_view kUnexpected = "ERR the key does not hold the expected value";

}  // namespace asterias::kv
