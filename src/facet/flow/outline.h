// facet/flow/outline.h: what the store knows of a definition: the order of its steps, and how each
// is tried. What a step sends is known only to the workers (definition.h). Threading: values.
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
    std::string target{};  // the service, or the signal
    int64_t time_ms = 0;   // of a sleep; else the timeout, or 0 for none
    uint64_t attempts = 0;
    int64_t backoff_ms = 0, backoff_max_ms = 0;
    int64_t patience_ms = 0;  // how long it waits while it cannot be sent
    StepSet results = 0;      // that its placeholders name
    bool uses_input = false;

    WIRE_FIELDS(kind, target, time_ms, attempts, backoff_ms, backoff_max_ms, patience_ms, results,
                uses_input)
};

struct StepOutline {
    std::string name;
    StepSet before = 0;  // all steps that are done before it begins; they stand above it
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
