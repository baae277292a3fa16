// edge/kafka/rights/quotas.h: slows down the clients that exceed a quota, as in KIP-219. The
// response leaves at once and tells the client how long to pause. The connection begins no further
// request until then, so a client that ignores the pause is slowed down too.
// Threading: one shard.
#pragma once

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

// Sets Line::allowance, after a login and after each change of the users. Returns true if this has
// ended a pause. Requires: the line has a user.
bool follow_quotas(KafkaParts& parts, Line& line);

// These replace the usual handlers while the line has an allowance.
port::Task<kafka::produce::Response> produce_within_quota(Exchange&, kafka::produce::Request);
port::Task<kafka::fetch::Response> fetch_within_quota(Exchange&, kafka::fetch::Request);

}  // namespace asterias::edge_kafka
