// edge/resp/parts.h: what the connections of one door share.
#pragma once

#include <map>
#include <memory>

#include "edge/resp/authenticator.h"
#include "edge/resp/budgets.h"
#include "edge/resp/info.h"
#include "edge/resp/monitor.h"
#include "edge/resp/pause.h"
#include "edge/resp/recorder.h"
#include "edge/resp/waiting.h"

namespace asterias::edge_resp {

class Session;

struct DoorParts : Context {
    explicit DoorParts(Context context);
    ~DoorParts();

    // Null if there is no such session.
    Session* find(uint64_t id) const;

    Recorder recorder{*this};
    Info info{*this, recorder};
    CommandBudget command_budget{*this};
    ReplyBudget reply_budget{*this};
    RequestBudget request_budget{*this};
    UnreadBudget unread_budget{*this};
    TurnBudget turn_budget;
    Pause pause{*this, turn_budget};
    Waiters waiters;
    Monitors monitors{*this};
    edge::WrongPasswordLog wrong_password_log{log};
    Cursors cursors{about.node, shard.id(), options.cursors_max, options.cursors_bytes_max};
    std::map<uint64_t, std::unique_ptr<Session>> sessions;  // by id
    Anchor<DoorParts> anchor{*this};
};

}  // namespace asterias::edge_resp
