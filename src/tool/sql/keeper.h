// tool/sql/keeper.h: the keeper with which a node starts a replica. Threading: a pure function.
#pragma once

#include "port/launcher.h"

namespace asterias::sql {

// A job stores the keeper of the version that created it. Keepers before 0.4.0 cannot follow a new
// CA, so this gives such a job the present keeper. It leaves all other jobs as they are.
void replace_early_keeper(port::Launch& launch);

}  // namespace asterias::sql
