// service/cluster/health/jobs/programs.h: the findings of `asterias why` about programs.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

// Programs that wait or keep ending, and cron entries whose last tick has failed or was missed.
port::Task<std::vector<admin::Finding>> find_troubled_programs(ClusterAccess& access);

}  // namespace asterias::node
