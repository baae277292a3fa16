// facet/flow/requests.h: parses the FLOW.* commands. The gateway parses and checks the arguments,
// and the leader receives a Request. Threading: pure functions.
#pragma once

#include "facet/flow/limits.def"
#include "facet/flow/work.h"
#include "facet/parse/grammar.h"

namespace asterias::flow {

inline constexpr uint64_t kRunsListed = 100;  // the default for COUNT

grammar::Table command_table();

enum class State : uint8_t { Running, Compensating, Stuck, Completed, Compensated };
inline constexpr std::string_view kStateNames[] = {"running", "compensating", "stuck", "completed",
                                                   "compensated"};

struct Request {
    enum class Verb : uint8_t {
        Start,
        Signal,
        Cancel,
        Retry,
        Skip,
        Delete,
        Show,
        Wait,
        Result,
        List
    };
    Verb verb = Verb::List;
    std::string name{}, id{};
    std::optional<uint64_t> wait_ms{};  // 0 means no timeout
    Owner user{};
    Bytes definition{};
    Bytes data{};              // the run's input, or the signal's data
    std::string call{};        // the method and path of a queued call
    uint64_t fingerprint = 0;  // a hash of the input, which a retried start must match
    std::string subject{};     // the name of the signal or the step
    std::optional<State> state{};
    uint64_t after = 0, count = kRunsListed;
    std::string trace{};  // the packed trace::Context of a start, or empty

    WIRE_FIELDS(verb, name, id, wait_ms, user, definition, data, call, fingerprint, subject, state,
                after, count, trace)
};

// `words` are the arguments after the command name. Requires: their number fits the command.
// Errors: InvalidArgument, whose text is the complete error reply.
Result<Request> read_request(resp::CommandId command, std::span<const Bytes> words);
kv::Command command_of(const Request& request);
// Requires: command_of() has built `command` from a Request.
inline Request request_in(const kv::CommandView& command) {
    return members::decode<Request>(command.values[0]).value();
}

// Names the notification that is sent when the run has ended or is stuck.
inline std::string notification_key_of(std::string_view name, std::string_view id) {
    return std::string("r").append(name).append(" ").append(id);
}
// Formats the number as 16 hexadecimal digits.
std::string hexadecimal(uint64_t number);

}  // namespace asterias::flow
