// facet/flow/requests.h: the commands FLOW.* as data. The gateway reads and checks their words, and
// the leader receives a Request. Threading: pure functions.
#pragma once

#include "facet/flow/limits.def"
#include "facet/flow/work.h"
#include "facet/parse/grammar.h"

namespace asterias::flow {

inline constexpr uint64_t kRunsListed = 100;  // without COUNT

// The arguments and options of the commands.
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
    std::optional<uint64_t> wait_ms{};  // 0: for ever
    Owner user{};
    Bytes definition{};
    Bytes data{};              // the input, or that of the signal
    std::string call{};        // as Run::call
    uint64_t fingerprint = 0;  // of what a repeated start has to repeat
    std::string subject{};     // the signal, or the step
    std::optional<State> state{};
    uint64_t after = 0, count = kRunsListed;

    WIRE_FIELDS(verb, name, id, wait_ms, user, definition, data, call, fingerprint, subject, state,
                after, count)
};

// `words` follow the name of the command, and fit its arity. Errors: InvalidArgument, with a whole
// error reply.
Result<Request> read_request(resp::CommandId command, std::span<const Bytes> words);
kv::Command command_of(const Request& request);
// Requires: command_of() has made it from a request.
inline Request request_in(const kv::CommandView& command) {
    return members::decode<Request>(command.values[0]).value();
}

// It rings when the run has ended or is stuck.
inline std::string bell_of(std::string_view name, std::string_view id) {
    return std::string("r").append(name).append(" ").append(id);
}
// Sixteen digits.
std::string hexadecimal(uint64_t number);

}  // namespace asterias::flow
