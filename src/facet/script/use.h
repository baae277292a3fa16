// facet/script/use.h: how much room the stored scripts and libraries take. Threading: values.
#pragma once

#include "core/store/calls.h"

namespace asterias::kv {

struct ScriptUse {
    uint64_t scripts_bytes = 0, libraries = 0, libraries_bytes = 0;
    WIRE_FIELDS(scripts_bytes, libraries, libraries_bytes)
};
// Builds a command for the keyspace `default`. Decode its reply with answer_in<ScriptUse>().
Command ask_for_script_use();

}  // namespace asterias::kv
