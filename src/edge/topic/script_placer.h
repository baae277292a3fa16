// edge/topic/script_placer.h: turns the calls of TOPIC.APPEND and TOPIC.COMMIT in a script into
// calls to their groups, as routes.h does for a transaction, and checks Kafka's ACLs for them.
#pragma once

#include "edge/topic/routes.h"
#include "service/execute/placer.h"

namespace asterias::edge {

// `routes` lives as long as the gateway. `client` has sent the script, under the name `identity`.
std::unique_ptr<execute::Placer> make_topic_placer(Gateway& gateway, TopicRoutes& routes,
                                                   uint64_t client, kv::ClientRequest identity);

}  // namespace asterias::edge
