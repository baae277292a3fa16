// app/config/open_ways.h: the ways by which a stranger can get into a node, for `asterias why`, the
// dashboard and `asterias check-config`. Threading: a pure function.
#pragma once

#include <optional>
#include <string>

#include "app/config/settings.h"
#include "core/trust/trust.h"

namespace asterias::config {

// What the cluster has stored, beside the settings of the node.
struct Protection {
    trust::Stage stage = trust::Stage::Open;
    bool stored_users = false;
    bool needs_no_password = true;  // by the stored users alone
};

struct OpenWays {
    std::string what, next;
};

// Nothing for a node on loopback, unless its cluster is half closed.
std::optional<OpenWays> open_ways(const Settings& settings, const Protection& protection);

}  // namespace asterias::config
