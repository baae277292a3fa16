// service/node/keyspace_orders.h: what an operator asks of the keyspaces. Any node takes an order.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/catalogue/catalogue.h"

namespace asterias::node {

struct KeyspaceOrder {
    enum class What : uint8_t { List, Describe, Create, Drop, Set };
    What what = What::List;
    std::string name;
    uint32_t copies = 0;     // Create and Set, or 0 if none is chosen
    std::vector<NodeId> on;  // Create: these nodes; empty: those with the fewest replicas
    bool move = false;       // Create: with the keys that `default` holds of it
    bool force = false;      // Drop: although it holds keys
    // Set; those that are absent stay as they are.
    std::optional<uint64_t> bytes_max{};
    std::optional<bool> evict{};
    bool auto_copies = false;  // their number follows the number of nodes again
    std::string restore{};     // Create: the label of a restore that it waits for
    bool operator==(const KeyspaceOrder&) const = default;
};

// From the words of a request. Errors: InvalidArgument, with what is missing or not known.
Result<KeyspaceOrder> keyspace_order_of(std::map<std::string, std::string> query, bool change);

// {"generation":..,"keyspaces":[{"name":..,"id":..,"group":..,"state":..,"settled":..,"copies":..,
// "founded_on":[..],"bytes_max":..,"evict":..}],"refusals":[{"id":..,"name":..,"why":..}]};
// `name` not empty: only that one, with `now`, a JSON text of its group as it is now.
std::string keyspaces_json(const catalogue::Catalogue& catalogue, const std::string& name,
                           const std::string& now);

}  // namespace asterias::node
