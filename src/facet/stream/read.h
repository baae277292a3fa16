// facet/stream/read.h: the commands XREAD and XREADGROUP, and how a gateway waits for them with
// BLOCK.
#pragma once

#include <chrono>
#include <optional>

#include "core/store/op.h"
#include "core/store/reply/reply.h"

namespace asterias::kv {

// Lets a gateway wait for XREAD and XREADGROUP with BLOCK.
// The gateway tries the command, and retries whenever one of its keys is written:
//
//     if (!stream_timeout(command)) send it like any other command
//     begin_stream_wait(command)
//     while (must_wait_for_stream(command, reply to a try)) wait
//
// 1. A try that finds nothing writes nothing.
// 2. The first such try turns each "$" into the last id of its stream, so no entry is missed
//    between two tries.
// Threading: pure functions.

// The indexes into the values of a translated XREAD or XREADGROUP. One id per key follows, and
// then the idle time of CLAIM, if that is given.
enum StreamReadValue : uint8_t {
    kReadCount,     // a number, or 0 for no limit
    kReadBlock,     // milliseconds, or empty without BLOCK
    kReadTry,       // empty, kFirstTry or kLaterTry
    kReadNoAck,     // not empty with NOACK
    kReadGroup,     // empty for XREAD
    kReadConsumer,  // empty for XREAD
    kReadIds,
};
// A first try that finds nothing replies with an Array of the ids to resume from. A later try that
// finds nothing replies with NilArray. With CLAIM, both reply with an Integer: the milliseconds
// after which a pending entry may have become idle for long enough.
inline constexpr std::string_view kFirstTry = "first", kLaterTry = "later";

// The functions below require a translated XREAD or XREADGROUP.

// Returns nullopt if the command does not block, and zero if it blocks without a timeout.
std::optional<std::chrono::milliseconds> stream_timeout(const Command& command);
void begin_stream_wait(Command& command);
// Returns the time after which to try again even without a write, if the reply to a try has one.
std::optional<std::chrono::milliseconds> pause_before_claim(const Reply& reply);
// Returns true if no entries have arrived yet. `command` then becomes the next try, and `reply` the
// reply to send on a timeout. Otherwise `reply` goes to the client.
bool must_wait_for_stream(Command& command, Reply& reply);

}  // namespace asterias::kv
