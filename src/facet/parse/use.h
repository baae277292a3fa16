// facet/parse/use.h: how a node asks a leader how much of a feature's capacity is in use.
#pragma once

#include <cstdint>

namespace asterias::kv {

// The Command::number2 that turns VHOST.LIST, FUNCTION STATS and the call service.changes into that
// question. Clients cannot set it. A leader of version 0.2.0 ignores it and sends the usual reply,
// which is of another kind, so the question needs no new level (core/store/level.h).
inline constexpr int64_t kAskForUse = 1;

}  // namespace asterias::kv
