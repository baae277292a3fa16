// core/store/calls.h: the commands of data types. Each has one row in facet/all/commands.def, which
// names the function that evaluates it; doors read the same rows.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/store/level.h"

namespace asterias::kv {

inline constexpr int64_t kCallNumbersMax = 896;

// How many keys and values a command has at least, by its arity.
struct CallSize {
    size_t keys, values;
};

struct CallRow {
    int64_t number;  // Command::number; 0: none
    std::string_view name;
    bool write, grows;             // as in OpTraits
    bool unnamed_keys;             // it reads keys that are not among its arguments
    bool whole_strings;            // it needs the whole record of a string, not just the beginning
    Level level;                   // that the cluster needs: replies stand in the log, too
    CallSize least;                // else the answer is an error
    bool refuses_quietly = false;  // it needs no log entry if it changes nothing
};

// nullptr: this version does not know it.
const CallRow* find_call(int64_t number);

}  // namespace asterias::kv
