#include "service/router/script_habits.h"

#include "base/ascii.h"
#include "facet/script/call.h"

namespace asterias::router {
namespace {

// A key that a script does not name may lie in its group by chance, but not so often in a row.
constexpr uint8_t kRunsEnough = 16, kHasLeft = UINT8_MAX;
constexpr size_t kScriptsKnownMost = 16 * 1024;

bool cannot_call_facets(const kv::Command& script) {
    if (kv::named_by(script) != kv::NamedBy::Text) return false;
    const std::string text = lower_case(script.values[kv::kScriptName].view());
    return !text.contains("queue.") && !text.contains("exchange.") && !text.contains("topic.");
}

}  // namespace

uint8_t& ScriptHabits::runs_of(const kv::Command& script) {
    if (runs_.size() > kScriptsKnownMost) runs_.clear();
    return runs_[std::hash<Bytes>{}(script.values[kv::kScriptName])];
}

bool ScriptHabits::stays(const kv::Command& command, bool is_alone) {
    if (!kv::runs_script(command))
        return std::ranges::all_of(command.batch,
                                   [&](const kv::Command& one) { return stays(one, is_alone); });
    uint8_t& runs = runs_of(command);
    // Some clients write a new script for each call.
    if (runs == 0 && is_alone && cannot_call_facets(command)) runs = kRunsEnough;
    return runs == kRunsEnough;
}

void ScriptHabits::note(const kv::Command& command, bool has_left) {
    for (const kv::Command& one : command.batch)
        note(one, has_left);
    if (!kv::runs_script(command)) return;
    uint8_t& runs = runs_of(command);
    if (has_left)
        runs = kHasLeft;
    else if (runs < kRunsEnough)
        ++runs;
}

}  // namespace asterias::router
