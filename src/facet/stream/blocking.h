// facet/stream/blocking.h: what a gateway needs to wait for XREAD and XREADGROUP with BLOCK.
// It tries the command, and tries again when the record of one of its keys has been written:
//
//     if (!stream_timeout(command)) send it like any other command
//     begin_stream_wait(command)
//     while (must_wait_for_stream(command, reply to a try)) wait
//
// 1. A try that finds nothing writes nothing.
// 2. The first such try turns each "$" into the last id of its stream, so no entry is missed
//    between two tries.
// Threading: pure functions.
#pragma once

#include <chrono>
#include <optional>

#include "core/store/op.h"
#include "core/store/reply/reply.h"

namespace asterias::kv {

// The values of a translated XREAD or XREADGROUP. One id for each key follows them.
enum StreamReadValue : uint8_t {
    kReadCount,     // a number, or 0 for no limit
    kReadBlock,     // milliseconds, or empty without BLOCK
    kReadTry,       // empty, or one of those below
    kReadNoAck,     // not empty with NOACK
    kReadGroup,     // empty for XREAD
    kReadConsumer,  // the same
    kReadIds,
};
// If the first try finds nothing, it answers an Array of the ids to go on with. Other tries answer
// NilArray then.
inline constexpr std::string_view kFirstTry = "first", kLaterTry = "later";

// All of these require a translated XREAD or XREADGROUP.

// Nothing if the command does not block, and zero if it waits for ever.
std::optional<std::chrono::milliseconds> stream_timeout(const Command& command);
void begin_stream_wait(Command& command);
// True if the reply means "nothing yet": `command` is then the next try, and `reply` is what the
// client receives at its time-out. Otherwise the reply is for the client.
bool must_wait_for_stream(Command& command, Reply& reply);

}  // namespace asterias::kv
