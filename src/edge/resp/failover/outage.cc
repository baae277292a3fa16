#include "edge/resp/failover/outage.h"

#include "wire/errors/kinds.h"

namespace asterias::edge_resp {

// A node that is cut off may not know yet that its leader is gone, and then has other words for it.
bool closes_instead(Client& client, const kv::Reply& error) {
    if (!client.gateway.options.closes_without_majority || client.knows_asterias) return false;
    const std::string_view text = error.text.view();
    const bool lacks_leader = text == execute::kClusterDown || text == execute::kUnknown;
    if (!lacks_leader &&
        !(errors::is(text, errors::TryAgain, errors::Unknown) && client.door.sentinel.is_cut_off()))
        return false;
    client.door.metrics.no_majority.add();
    client.connection->close_after_flush();
    client.end();
    return true;
}

}  // namespace asterias::edge_resp
