// facet/flow/records.h: the records of the collection in the keyspace @flows, and their keys
// (docs/internals/formats/flows.md). Times are by the clock of the store, unless they say "wall".
// Threading: values.
#pragma once

#include "base/big_endian.h"
#include "facet/flow/outline.h"
#include "facet/flow/requests.h"

namespace asterias::flow {

// The first byte of an element's own key.
enum class Table : char {
    ByName = 'b',      // by name and serial: nothing
    Definition = 'd',  // by digest: its text
    Entry = 'e',       // by lane and number: the claim that a ready step had before it
    Id = 'i',          // by name and ID: the serial
    Lane = 'l',        // by name
    Input = 'n',       // by serial
    Outline = 'o',     // by digest
    Turn = 'q',        // by number: the name of a lane that has tasks to give
    Run = 'r',         // by serial
    ByState = 's',     // by state and serial: nothing
    Timer = 't',       // by time and subject: nothing
    Uses = 'u',        // by digest: how many runs have the definition
    Result = 'v',      // by serial and step
};

// A number has eight bytes, big-endian. A name has no zero byte, so one ends it.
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
    int64_t now_ms = 0, wall_ms = 0;  // the clock, and the wall time at which it was set
    uint64_t last_serial = 0;
    uint64_t first_turn = 0, next_turn = 0;
    uint64_t timers = 0;
    // No timer is before timed_from_ms, and none has to be looked for before look_ms.
    int64_t timed_from_ms = 0, look_ms = 0, look_ahead_ms = 0;
    int64_t armed_ms = 0;          // when the leader calls, or 0
    std::vector<uint64_t> runs{};  // by state
    int64_t claims_kept_ms = 0;    // no claim ends before it, because the store has stood still

    WIRE_FIELDS(now_ms, wall_ms, last_serial, first_turn, next_turn, timers, timed_from_ms, look_ms,
                look_ahead_ms, armed_ms, runs, claims_kept_ms)
};

enum class Phase : uint8_t {
    Pending,  // earlier steps are not done
    Ready,    // it stands in its lane
    Claimed,  // by a worker
    Resting,  // until its next attempt
    Waiting,  // for its time, or for its signal
    Done,
    Failed,
    Cancelled,  // the run has failed while this step was under way
    Stuck,      // only of a compensation, as is the next one
    Skipped,
};

// Once its compensation has begun, all of this is about the compensation, but for `ended_as`.
struct Step {
    Phase phase = Phase::Pending;
    bool compensates = false;
    Phase ended_as = Phase::Pending;
    bool may_have_run = false, has_result = false;
    uint64_t ticket = 0;  // it rises with each change of the phase
    uint64_t failures = 0, busy_tries = 0;
    int64_t since_ms = 0;  // when its patience began
    int64_t due_ms = 0;    // of its timer, or 0
    std::string error{};

    bool is_under_way() const { return phase >= Phase::Ready && phase <= Phase::Waiting; }
    WIRE_FIELDS(phase, compensates, ended_as, may_have_run, has_result, ticket, failures,
                busy_tries, since_ms, due_ms, error)
};

struct Event {
    // Those from AttemptFailed on may repeat without a bound, so only the latest ones are kept.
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
    std::string call{};  // the method and path of a queued call; else empty
    uint64_t digest = 0, fingerprint = 0, nonce = 0;
    int64_t started_wall_ms = 0, ended_wall_ms = 0;
    int64_t due_ms = 0;  // of its removal, or 0
    uint64_t result_bytes = 0;
    std::string error{};  // why it is compensated; empty until then
    std::vector<Step> steps{};
    std::vector<Event> history{};

    bool has_ended() const { return state >= State::Completed; }
    WIRE_FIELDS(serial, name, id, state, owner, call, digest, fingerprint, nonce, started_wall_ms,
                ended_wall_ms, due_ms, result_bytes, error, steps, history)
};

// The ready steps that go to one service with one patience, or the transactions of one flow.
struct Lane {
    static constexpr uint64_t kMiddle = uint64_t{1} << 32;  // entries are added at both ends
    uint64_t first = kMiddle, next = kMiddle;
    uint64_t claimed = 0;
    bool has_turn = false;
    int64_t due_ms = 0;  // it gives no task until then
    // While its service is away.
    int64_t pause_ms = 0, away_since_ms = 0;
    std::string error{};

    bool is_used() const { return first < next || claimed || has_turn || due_ms; }
    WIRE_FIELDS(first, next, claimed, has_turn, due_ms, pause_ms, away_since_ms, error)
};

}  // namespace asterias::flow
