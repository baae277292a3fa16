// facet/flow/records.h: the records of the collection in the keyspace @flows, and their keys
// (docs/internals/formats/flows.md). Times use the store's clock, unless their names have "wall".
// Threading: values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "base/big_endian.h"
#include "facet/flow/limits.def"
#include "facet/flow/requests.h"
#include "wire/members.h"

namespace asterias::flow {

// The store's view of a definition: the order of its steps, and their retry settings. Only workers
// know the requests that steps send (definition.h). Threading: values.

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

// A key begins with its table's letter. Each comment gives the rest of the key, then the value.
enum class Table : char {
    ByName = 'b',      // by name and serial: no value
    Definition = 'd',  // by digest: the text of the definition
    Entry = 'e',       // by lane and number: the previous claim of a ready step
    Id = 'i',          // by name and ID: the serial
    Lane = 'l',        // by name
    Input = 'n',       // by serial
    Outline = 'o',     // by digest
    Turn = 'q',        // by number: the name of a lane that has tasks to hand out
    Run = 'r',         // by serial
    ByState = 's',     // by state and serial: no value
    Timer = 't',       // by time and subject: no value
    Uses = 'u',        // by digest: how many runs use the definition
    Result = 'v',      // by serial and step
};

// In a key, a number has eight big-endian bytes, and a name ends with a zero byte.
inline void append_part(std::string& key, uint64_t number) { key += big_endian(number); }
inline void append_part(std::string& key, std::string_view name) { key.append(name) += '\0'; }
std::string key_of(Table table, const auto&... parts) {
    std::string key(1, static_cast<char>(table));
    (append_part(key, parts), ...);
    return key;
}
inline uint64_t number_at(std::string_view key, size_t at) {
    return from_big_endian(key.substr(at, sizeof(uint64_t)));
}

struct Number {
    uint64_t number = 0;

    WIRE_FIELDS(number)
};

struct Head {
    int64_t now_ms = 0, wall_ms = 0;  // the store's clock, and the wall time when it was set
    uint64_t last_serial = 0;
    uint64_t first_turn = 0, next_turn = 0;
    uint64_t timers = 0;
    // No timer is earlier than timed_from_ms. The next search for due timers is at look_ms.
    int64_t timed_from_ms = 0, look_ms = 0, look_ahead_ms = 0;
    int64_t armed_ms = 0;          // when the leader's timer fires, or 0 if it is not set
    std::vector<uint64_t> runs{};  // the number of runs in each state
    int64_t claims_kept_ms = 0;    // after a stall of the store, no claim expires before this time

    WIRE_FIELDS(now_ms, wall_ms, last_serial, first_turn, next_turn, timers, timed_from_ms, look_ms,
                look_ahead_ms, armed_ms, runs, claims_kept_ms)
};

enum class Phase : uint8_t {
    Pending,  // earlier steps are not done
    Ready,    // the step is queued in its lane
    Claimed,  // a worker has taken the step
    Resting,  // the step backs off until its next attempt
    Waiting,  // the step sleeps, or waits for its signal
    Done,
    Failed,
    Cancelled,  // the run has failed while this step was under way
    Stuck,      // only a compensation can be Stuck or Skipped
    Skipped,
};

// The state of a step. Once its compensation begins, all fields but `ended_as` describe that.
struct Step {
    Phase phase = Phase::Pending;
    bool compensates = false;
    Phase ended_as = Phase::Pending;
    bool may_have_run = false, has_result = false;
    uint64_t ticket = 0;  // rises with each change of the phase
    uint64_t failures = 0, busy_tries = 0;
    int64_t since_ms = 0;  // when the timeout Action::patience_ms started
    int64_t due_ms = 0;    // when the step's timer fires, or 0
    std::string error{};

    bool is_under_way() const { return phase >= Phase::Ready && phase <= Phase::Waiting; }
    WIRE_FIELDS(phase, compensates, ended_as, may_have_run, has_result, ticket, failures,
                busy_tries, since_ms, due_ms, error)
};

struct Event {
    // Events from AttemptFailed on can repeat without limit, so only the latest ones are kept.
    enum class What : uint8_t {
        Began,
        Done,
        Failed,
        Cancelled,
        Signalled,
        Skipped,
        AttemptFailed,
        Lost,
        Stuck,
        Retried,
    };
    int64_t after_ms = 0;  // wall time since the start of the run
    uint64_t step = 0;
    bool compensates = false;
    What what = What::Began;
    std::string detail{};

    WIRE_FIELDS(after_ms, step, compensates, what, detail)
};

struct Run {
    uint64_t serial = 0;
    std::string name{}, id{};
    State state = State::Running;
    Owner owner{};
    std::string call{};  // the method and path if the run is a queued call, or else empty
    uint64_t digest = 0, fingerprint = 0, nonce = 0;
    int64_t started_wall_ms = 0, ended_wall_ms = 0;
    int64_t due_ms = 0;  // when the run is removed, or 0
    uint64_t result_bytes = 0;
    std::string error{};  // why the run is being compensated, or empty
    std::vector<Step> steps{};
    std::vector<Event> history{};
    std::string trace{};  // as in Request

    bool has_ended() const { return state >= State::Completed; }
    WIRE_FIELDS(serial, name, id, state, owner, call, digest, fingerprint, nonce, started_wall_ms,
                ended_wall_ms, due_ms, result_bytes, error, steps, history, trace)
};

// A queue of ready steps: calls to one service with equal patience_ms, or one flow's transactions.
struct Lane {
    static constexpr uint64_t kMiddle = uint64_t{1} << 32;  // entries are added at both ends
    uint64_t first = kMiddle, next = kMiddle;
    uint64_t claimed = 0;
    bool has_turn = false;
    int64_t due_ms = 0;  // the lane hands out no task until this time
    // These fields are set while the lane's service is unreachable.
    int64_t pause_ms = 0, away_since_ms = 0;
    std::string error{};

    bool is_used() const { return first < next || claimed || has_turn || due_ms; }
    WIRE_FIELDS(first, next, claimed, has_turn, due_ms, pause_ms, away_since_ms, error)
};

}  // namespace asterias::flow
