// edge/kafka/rights/users.h: the requests that describe and change ACLs and SCRAM credentials, and
// their access to the stored users.
#pragma once

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

// Returns an error unless the node stores users and the client may take this action on the cluster.
// Without an error, Logins::directory() is not null.
Fault check_users_access(Exchange& exchange, Action action);

// Makes all edits or none, records them in the audit log, and ends when the nodes that are up
// enforce them. Without edits, it only brings this node's users up to date.
// Requires: check_users_access() has passed. The exchange must outlive the task.
port::Task<Fault> edit_users(Exchange& exchange, std::vector<users::Edit> edits);

}  // namespace asterias::edge_kafka
