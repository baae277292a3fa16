// service/router/scripts.h: how the router handles scripts: which ones stay in their group, the
// order of their connections (R8), and SCRIPT KILL.
#pragma once

#include <unordered_map>

#include "core/store/op.h"

namespace asterias::router {

// Which scripts usually stay in the group of their keys.
// A script that leaves its group takes effect later, at a coordinator. So the next commands of its
// connection may follow it to the leader only if it is known to stay. Threading: one owner.
class ScriptHabits {
public:
    // Both take a script, or a batch that may have some. `is_alone`: one group has all keys.
    bool stays(const kv::Command& command, bool is_alone);
    void note(const kv::Command& command, bool has_left);

private:
    uint8_t& runs_of(const kv::Command& script);

    // By the hash of its text, digest or name: how often a script has stayed.
    std::unordered_map<size_t, uint8_t> runs_;
};

}  // namespace asterias::router
