// app/config/cluster.h: the settings that are stored in the cluster for all nodes. They override
// the defaults, and the file, the environment and the flags of a node override them.
// Threading: pure functions.
#pragma once

#include "app/config/load.h"

namespace asterias::config {

// Sets one of them, or with no value takes it out. The name may be written as a flag or a variable.
// Errors: InvalidArgument, with what is allowed.
Result<catalogue::ClusterSettings> changed(catalogue::ClusterSettings settings,
                                           std::string_view name,
                                           const std::optional<std::string>& value,
                                           bool stores_users = false);

enum class Moment : uint8_t { Start, Running };
// `loaded` with these settings of the cluster in the place of the earlier ones. A value that this
// node cannot take never keeps it from starting: it is left out, and Loaded::unused says why.
Loaded with_cluster(Loaded loaded, const catalogue::ClusterSettings& settings, Moment moment);

}  // namespace asterias::config
