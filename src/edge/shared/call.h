// edge/shared/call.h: the argument and the result of Gateway::run(). A call is one command or one
// transaction, and leaves no state behind.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/dial/words.h"
#include "edge/shared/guard.h"
#include "edge/shared/limits.def"
#include "port/net.h"
#include "proto/resp/request.h"
#include "service/execute/execute.h"

namespace asterias::edge {

inline constexpr std::string_view kNotServing =
    "TRYAGAIN nothing was done: this node is starting or stopping; ask another node";

struct Call {
    std::vector<resp::Request> commands;  // no command is empty; several need `transaction`
    bool transaction = false;
    // An extra facet command that commits with the transaction. It needs no right and has no reply.
    // If it is set, any error rolls back all commands.
    std::optional<kv::Command> rider;
    uint16_t database = 0;
    port::PeerIdentity peer;
    std::string_view door = "http";  // a string literal, for the audit log
    User user;                       // already authenticated by the door
    kv::ClientRequest once;          // the ID of ASTERIAS.REQUEST; only for commands on keys
    Bytes trace;                     // see kv::Command::trace
    // Empty, or the words "ASTERIAS.FENCE lock token". Requires: takes_fence() for all commands.
    resp::Request fence;
    // For one command on one key. If the key's version is not `if_version`, the reply is null.
    bool wants_version = false;
    std::optional<int64_t> if_version;
    bool keeps_cursor = false;  // this SCAN's cursor stays valid after the next one is used
    bool wants_token = false;
    std::optional<dial::Words> choice;  // as in ASTERIAS.CONSISTENCY; may include a context
};

struct Answer {
    kv::Reply reply;             // for a transaction, an array of its commands' replies
    execute::Evidence evidence;  // names a leader only if a single keyspace answered
    dial::Token token;           // as from ASTERIAS.EVIDENCE; needs Call::wants_token
    int64_t version = 0;         // the key's version afterwards; above 0 if the key exists
    // The index of the command that caused the whole transaction to be refused.
    std::optional<size_t> refused_at;

    bool failed() const { return reply.kind == kv::Reply::Kind::Error; }
};

// Called exactly once, possibly before Gateway::run() returns, unless the gateway is destroyed
// first.
using Answered = std::move_only_function<void(Answer)>;
// Reports that the client has disconnected, which ends a wait such as BLPOP. Safe at any time.
using GiveUp = std::move_only_function<void()>;

}  // namespace asterias::edge
