// facet/flow/outline.h: the store's view of a definition: the order of its steps, and their retry
// settings. Only workers know the requests that steps send (definition.h). Threading: values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "facet/flow/limits.def"
#include "wire/members.h"

namespace asterias::flow {

// Bit i stands for step i.
using StepSet = uint64_t;
constexpr StepSet only(size_t step) { return StepSet{1} << step; }

enum class Kind : uint8_t { Call, Transaction, Message, Sleep, Signal };
inline constexpr std::string_view kKindNames[] = {"call", "transaction", "message", "sleep",
                                                  "signal"};

// What a step or its compensation does.
struct Action {
    Kind kind = Kind::Call;
    std::string target{};  // the name of the service or of the signal
    int64_t time_ms = 0;   // the length of a sleep; otherwise the timeout, or 0 for none
    uint64_t attempts = 0;
    int64_t backoff_ms = 0, backoff_max_ms = 0;
    int64_t patience_ms = 0;  // how long the action may wait while it cannot be sent
    StepSet results = 0;      // the steps whose results the placeholders refer to
    bool uses_input = false;

    WIRE_FIELDS(kind, target, time_ms, attempts, backoff_ms, backoff_max_ms, patience_ms, results,
                uses_input)
};

struct StepOutline {
    std::string name;
    StepSet before = 0;  // the steps that must finish first; all are listed before this one
    Action action{};
    std::optional<Action> compensation{};

    WIRE_FIELDS(name, before, action, compensation)
};

struct Outline {
    int64_t keep_ms = 0;  // how long a run is kept after its end
    std::vector<StepOutline> steps{};

    WIRE_FIELDS(keep_ms, steps)
};

}  // namespace asterias::flow
