// edge/resp/parts.h: what the connections of one door share.
#pragma once

#include <map>
#include <memory>

#include "edge/resp/failover/sentinel.h"
#include "edge/resp/intake.h"
#include "edge/resp/tracking.h"

namespace asterias::edge_resp {

class Session;

struct DoorParts : Context {
    DoorParts(Door& door, Gateway& behind);
    ~DoorParts();

    RequestBudget request_budget{*this};
    UnreadBudget unread_budget{*this};
    edge::WrongPasswordLog wrong_password_log{log};
    TrackingTable tracking{gateway};
    Sentinel sentinel{gateway};
    std::map<uint64_t, std::unique_ptr<Session>> sessions;  // by id
};

}  // namespace asterias::edge_resp
