// port/engine_busy.h: the context of the NoSpace with which an engine refuses a write only because
// its flushes or compactions lag.
#pragma once

#include <string_view>

namespace asterias::port {

inline constexpr std::string_view kEngineBusy = "engine: stalled by its background work";

}  // namespace asterias::port
