// facet/script/shebang.h: the first line of a script, "#!lua flags=a,b", and that of a library,
// "#!lua name=x". Errors are those of Redis 7.0. Threading: pure functions.
#pragma once

#include <expected>
#include <string>

#include "core/store/reply/reply.h"

namespace asterias::kv {

// An extra flag beyond lua::kFlagNames. It marks a script that declares no flags, so that only
// running the script shows whether it writes.
inline constexpr uint8_t kUndeclared = 128;

std::expected<uint8_t, Reply> flags_of_script(std::string_view text);
std::expected<std::string, Reply> name_of_library(std::string_view code);

// Truncates client input so that it can be quoted in an error message.
inline std::string excerpt_of(std::string_view text) { return std::string(text.substr(0, 128)); }

}  // namespace asterias::kv
