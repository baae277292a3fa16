// base/limits.h: the rows of the table of limits. A module lists its limits in its file limits.def,
// and includes that file where it needs their constants. wire/limits collects all these files.
//
//   LIMIT(name, space, declaration, value, unit, section, bounds, effect[, remark])
//       A limit of a node. The row defines the constant `declaration` in the namespace `space`.
//   TOOL_LIMIT(the same columns)
//       A limit of a tool or an agent, which has no metrics.
//   SETTING_LIMIT(name, unit, section, bounds, effect[, remark])
//       A limit whose value is that of the setting `name`.
//   OTHER_LIMIT(name or "", value as text, section, bounds, effect)
//       A limit that has several numbers, a formula, or a value that each user chooses.
//   SECTION(rank, section, heading, note)
//       A section of docs/reference/limits.md. The page lists sections in the order of their ranks.
//
// `unit` is Count, Bytes, Millis (also for a Duration), Seconds or Days. `bounds` says what is
// limited, `effect` says what happens at the limit, and `remark` follows the value on the page.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>

#include "base/time.h"

#define LIMIT(name, space, declaration, value, ...) \
    namespace asterias::space {                     \
    inline constexpr declaration = value;           \
    }
#define TOOL_LIMIT(...) LIMIT(__VA_ARGS__)
#define SETTING_LIMIT(...)
#define OTHER_LIMIT(...)
#define SECTION(...)

namespace asterias::limits {

// The current use of each limit, by the limit's name. The names are string literals.
using Uses = std::map<std::string_view, uint64_t>;

// Keeps the highest use of a limit that applies to several things, such as to each shard.
inline void note_use(Uses& uses, std::string_view name, uint64_t used) {
    uses[name] = std::max(uses[name], used);
}

}  // namespace asterias::limits
