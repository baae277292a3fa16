// facet/job/views.h: the replies of JOB.SHOW, JOB.LIST and JOB.LOGS. None has a variable or an
// input of a program.
#pragma once

#include "facet/job/store.h"

namespace asterias::job {

std::string describe(Store& store, const Program& program);
std::string list_programs(Store& store, const Request& request);
// [cursor, 1 if output before it is gone, 1 if no more will come, [[copy, 1 or 2, bytes]...]]
kv::Reply read_log(Store& store, const Program& program, const Request& request);

}  // namespace asterias::job
