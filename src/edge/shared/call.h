// edge/shared/call.h: what a door gives to Gateway::run(), and what it receives. A call is one
// command or one transaction, and leaves no state behind.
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
    std::vector<resp::Request> commands;  // none is empty; exactly one, unless it is a transaction
    bool transaction = false;
    // A call of a facet that commits with the transaction. It needs no right and has no reply.
    // With it, any error takes all commands back.
    std::optional<kv::Command> rider;
    uint16_t database = 0;
    port::PeerIdentity peer;
    std::string_view door = "http";  // a literal, for the audit log
    User user;                       // the door has checked the password
    kv::ClientRequest once;          // as ASTERIAS.REQUEST; only if all commands are on keys
    Bytes trace;                     // as kv::Command::trace
    // The words ASTERIAS.FENCE lock token, or none. Only if takes_fence() holds for all commands.
    resp::Request fence;
    // For one command on one key. It runs only if the key has `if_version`, else its reply is null.
    bool wants_version = false;
    std::optional<int64_t> if_version;
    bool keeps_cursor = false;  // the cursor of this SCAN stays valid when the next one is used
    bool wants_token = false;
    std::optional<dial::Words> choice;  // as ASTERIAS.CONSISTENCY, and it may have a context
};

struct Answer {
    kv::Reply reply;             // of a transaction: an array of those of its commands
    execute::Evidence evidence;  // without a leader, unless one keyspace has answered
    dial::Token token;           // as ASTERIAS.EVIDENCE; only if Call::wants_token
    int64_t version = 0;         // of the key after the command; above 0 if the key exists
    // The position of the command for which a transaction was refused as a whole.
    std::optional<size_t> refused_at;

    bool failed() const { return reply.kind == kv::Reply::Kind::Error; }
};

// Called exactly once, perhaps before the call that takes it returns, unless the gateway is
// destroyed first.
using Answered = std::move_only_function<void(Answer)>;
// Reports that the client has gone, which ends the wait of BLPOP. May be called at any time.
using GiveUp = std::move_only_function<void()>;

}  // namespace asterias::edge
