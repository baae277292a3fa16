// facet/flow/work.h: what a worker and the store say to each other.
// 1. A worker holds a task under a claim, which ends after kClaimMs unless the worker renews it.
// 2. An exchange may be sent again. The store ignores a report whose claim has ended, except that
//    it believes the success of a call.
// 3. A transaction commits together with commit_of() its claim, which fails if the claim has
//    ended. So a transaction takes effect once, and never after its failure was reported.
// Threading: values.
#pragma once

#include "core/store/calls.h"
#include "facet/flow/limits.def"

namespace asterias::flow {

inline constexpr int64_t kClaimMs = 4000;
inline constexpr size_t kErrorBytesMost = 240;
// It rings when tasks begin to wait for a worker, and when the number of stuck runs changes.
inline constexpr std::string_view kWorkBell = "w";

enum class Call : int16_t {
#define ROWS_OF "facet/flow/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

// The user who has started a run. The serial tells it from a later user of the same name.
struct Owner {
    std::string name;
    uint64_t serial = 0;

    bool operator==(const Owner&) const = default;
    WIRE_FIELDS(name, serial)
};

// The input of a run that is a queued call.
struct QueuedCall {
    Bytes method, path;
    std::vector<Bytes> headers{};  // a name and its value in turn
    std::optional<Bytes> body{};

    WIRE_FIELDS(method, path, headers, body)
};

// The response to a call, or the data of a signal.
struct StepResult {
    enum class Form : uint8_t { Bytes, Json, TooLarge };
    Form form = Form::Bytes;
    uint64_t status = 0;
    std::vector<Bytes> headers{};  // only of a queued call
    Bytes body{};

    WIRE_FIELDS(form, status, headers, body)
};

struct Claim {
    uint64_t run = 0, step = 0, ticket = 0;
    bool compensates = false;

    auto operator<=>(const Claim&) const = default;
    WIRE_FIELDS(run, step, ticket, compensates)
};

struct Task {
    Claim claim;
    uint64_t definition = 0;  // its place in Tasks::definitions
    std::string name{}, id{};
    uint64_t nonce = 0;
    Owner owner{};
    bool is_queued_call = false;
    bool may_have_run = false;  // by an earlier attempt
    // Only those that the placeholders of the action name. The results are by step.
    Bytes input{};
    std::vector<std::optional<StepResult>> results{};

    WIRE_FIELDS(claim, definition, name, id, nonce, owner, is_queued_call, may_have_run, input,
                results)
};

enum class Outcome : uint8_t {
    Done,
    Refused,  // it had no effect, and another attempt would have none either
    Failed,   // it had no effect
    Unknown,  // the call may have had its effect
    Busy,     // it could not be sent, which costs no attempt
    Away,     // the same, and no other call of this service can be sent either
};
inline constexpr std::string_view kOutcomeNames[] = {"done",    "refused", "failed",
                                                     "unknown", "busy",    "away"};

struct Report {
    Claim claim;
    Outcome outcome = Outcome::Done;
    std::string error{};
    std::optional<StepResult> result{};

    WIRE_FIELDS(claim, outcome, error, result)
};

struct Exchange {
    std::vector<Report> reports{};
    std::vector<Claim> renewals{};
    uint64_t room = 0;      // for so many tasks
    bool is_first = false;  // with this leader, whose timer has begun anew

    WIRE_FIELDS(reports, renewals, room, is_first)
};

// The reply to an exchange.
struct Tasks {
    std::vector<Bytes> definitions{};
    std::vector<Task> tasks{};
    bool has_more = false;
    uint64_t stuck_runs = 0;

    WIRE_FIELDS(definitions, tasks, has_more, stuck_runs)
};

struct Commit {
    std::vector<Claim> claims;

    WIRE_FIELDS(claims)
};
inline constexpr std::string_view kStaleClaim =
    "TRYAGAIN nothing was done: the claim of the worker has ended";

kv::Command command_of(const Exchange& exchange);
kv::Command commit_of(std::vector<Claim> claims);

}  // namespace asterias::flow
