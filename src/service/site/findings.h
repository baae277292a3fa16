// service/site/findings.h: what `asterias why` reports about a pair of sites. Pure.
#pragma once

#include "wire/admin/findings.h"
#include "wire/admin/status.h"

namespace asterias::site {

// `site` is the status at the leader of `system`.
std::vector<admin::Finding> findings_of(const admin::Site& site);

}  // namespace asterias::site
