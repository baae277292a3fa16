// app/server/founding.h: the command `asterias init`: creates the data directory of the first node
// of a cluster, which may be secured or a standby site.
#pragma once

#include "app/server/serve.h"
#include "core/site/roles.h"
#include "edge/site/link.h"
#include "port/shard.h"
#include "port/task.h"

namespace asterias::app {

// What `asterias init --standby` takes from the primary site, and the link by which it asks.
// Threading: one thread.

// Returns a link that presents the certificate in these files, unless their paths are empty.
std::unique_ptr<site::Link> make_site_link(port::Shard& shard, std::string certificate_file,
                                           std::string key_file);

struct StandbyFounding {
    site::Founding primary;
    Bytes state;  // the section Site
};

// Asks the primary, and changes nothing at either site. Both arguments outlive the task.
// Errors: InvalidArgument (an option), or those of site::Link.
port::Task<Result<StandbyFounding>> prepare_standby(port::Shard& shard, const InitOptions& options);

}  // namespace asterias::app
