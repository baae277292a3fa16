// facet/flow/work.h: the messages between a worker and the flow store.
// 1. A worker holds a task under a claim, which ends after kClaimMs unless the worker renews it.
// 2. An exchange may be sent again. The store ignores a report whose claim has ended, except that
//    it accepts the report of a successful call.
// 3. A transaction commits together with the command of commit_of(), which fails if the claim has
//    ended. So a transaction takes effect once, and never after its failure was reported.
// Threading: values.
#pragma once

#include "core/store/calls.h"
#include "facet/flow/limits.def"

namespace asterias::flow {

inline constexpr int64_t kClaimMs = 4000;
inline constexpr size_t kErrorBytesMost = 240;
// This notification is sent when tasks start to wait for a worker, or the stuck run count changes.
inline constexpr std::string_view kWorkNotification = "w";

enum class Call : int16_t {
#define ROWS_OF "facet/flow/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

// The user who started a run. The serial distinguishes this user from a later one of that name.
struct Owner {
    std::string name;
    uint64_t serial = 0;

    bool operator==(const Owner&) const = default;
    WIRE_FIELDS(name, serial)
};

// The input of a run that is a queued call.
struct QueuedCall {
    Bytes method, path;
    std::vector<Bytes> headers{};  // alternating names and values
    std::optional<Bytes> body{};

    WIRE_FIELDS(method, path, headers, body)
};

// The response to a call, or the data of a signal.
struct StepResult {
    enum class Form : uint8_t { Bytes, Json, TooLarge };
    Form form = Form::Bytes;
    uint64_t status = 0;
    std::vector<Bytes> headers{};  // stored only for a queued call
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
    uint64_t definition = 0;  // an index into Tasks::definitions
    std::string name{}, id{};
    uint64_t nonce = 0;
    Owner owner{};
    bool is_queued_call = false;
    bool may_have_run = false;  // an earlier attempt may have had its effect
    // The input and the results (indexed by step) are set only if placeholders refer to them.
    Bytes input{};
    std::vector<std::optional<StepResult>> results{};

    WIRE_FIELDS(claim, definition, name, id, nonce, owner, is_queued_call, may_have_run, input,
                results)
};

enum class FlowOutcome : uint8_t {
    Done,
    Refused,  // the attempt had no effect, and a retry would have none either
    Failed,   // the attempt had no effect
    Unknown,  // the call may have had its effect
    Busy,     // the request could not be sent, which does not count as an attempt
    Away,     // like Busy, and no other call to this service can be sent either
};
inline constexpr std::string_view kOutcomeNames[] = {"done",    "refused", "failed",
                                                     "unknown", "busy",    "away"};

struct Report {
    Claim claim;
    FlowOutcome outcome = FlowOutcome::Done;
    std::string error{};
    std::optional<StepResult> result{};

    WIRE_FIELDS(claim, outcome, error, result)
};

struct Exchange {
    std::vector<Report> reports{};
    std::vector<Claim> renewals{};
    uint64_t room = 0;      // how many tasks the worker can take
    bool is_first = false;  // the first exchange with this leader, whose timer has restarted

    WIRE_FIELDS(reports, renewals, room, is_first)
};

// The reply to an exchange.
struct Tasks {
    std::vector<Bytes> definitions{};
    std::vector<Task> tasks{};
    bool has_more = false;
    uint64_t stuck_runs = 0;
    // Run::trace for each task. The list may be shorter than `tasks`.
    std::vector<std::string> traces{};

    WIRE_FIELDS(definitions, tasks, has_more, stuck_runs, traces)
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
