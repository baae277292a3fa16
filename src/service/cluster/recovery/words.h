// service/cluster/recovery/words.h: the plan of a recovery, as the operator sees it. Pure.
#pragma once

#include "base/time.h"
#include "core/recovery/plan.h"
#include "wire/admin/recovery.h"

namespace asterias::node {

// Everything but the outcome. `known` is the catalogue that the plan was made from.
admin::Recovery describe_plan(const recovery::Plan& plan, const catalogue::Catalogue& known,
                              WallTime now);

}  // namespace asterias::node
