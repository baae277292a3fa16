// tool/sql/application.h: what asterias app delete asks before it drops a database.
// Threading: one thread.
#pragma once

#include "tool/sql/sql.h"

namespace asterias::sql {

// Returns why drop_for_application() would be refused, each reason with its way out.
SqlOutcome<std::vector<std::string>> obstacles_for_application(const Options& options,
                                                               const app::Caller& caller);

}  // namespace asterias::sql
