// facet/job/requests.h: parses the JOB.* commands. The gateway parses and checks the arguments,
// and the leader receives a Request. Threading: pure functions.
#pragma once

#include "facet/job/limits.def"
#include "facet/job/schedule.h"
#include "facet/job/spec.h"
#include "facet/job/work.h"
#include "facet/parse/grammar.h"

namespace asterias::job {

// Each piece of output adds this overhead to the log's size, which bounds the number of pieces.
inline constexpr uint64_t kBytesOfPiece = 128;

struct Request {
    enum class Verb : uint8_t { Run, Cron, Kill, Delete, Seen, Show, Logs, List };
    Verb verb = Verb::List;
    std::string name{};  // the job's name, or a name prefix for List
    std::string user{};
    Spec spec{};
    std::string when{};  // the schedule, as it was written
    Schedule schedule{};
    bool is_at_once = false;
    uint64_t cursor = 0;
    std::optional<uint64_t> wait_ms{};  // 0 means no timeout
    std::string after{};
    uint64_t count = 100;
    bool with_ended = false, only_troubled = false;

    WIRE_FIELDS(verb, name, user, spec, when, schedule, is_at_once, cursor, wait_ms, after, count,
                with_ended, only_troubled)
};

grammar::Table command_table();
// `words` are the arguments, whose number must fit the command. Errors: as grammar::refuse().
Result<Request> read_request(resp::CommandId command, std::span<const Bytes> words);
kv::Command command_of(const Request& request);
// Requires: command_of() has built `command` from a Request.
inline Request request_in(const kv::CommandView& command) {
    return members::decode<Request>(command.values[0]).value();
}

// Names the notification that is sent when the job has more output or has ended.
inline std::string notification_of_program(std::string_view name) {
    return "p" + std::string(name);
}

}  // namespace asterias::job
