// app/server/jobs.h: joins the runner of programs to the sandbox and to the catalogue.
#pragma once

#include "app/config/settings.h"
#include "service/node/shard/node_shard.h"

namespace asterias::app {

// On the shard of `member`, which outlives the result. `shard` is that of the runtime itself,
// since the one of the member may be a wrapper that cuts links.
edge_job::Options job_options(const config::Settings& settings, const std::string& settings_file,
                              node::NodeShard& member, port::Shard& shard);

}  // namespace asterias::app
