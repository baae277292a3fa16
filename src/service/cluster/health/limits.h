// service/cluster/health/limits.h: the findings for limits that are nearly or fully reached. Pure.
#pragma once

#include "core/catalogue/catalogue.h"
#include "wire/admin/findings.h"
#include "wire/limits/metrics.h"

namespace asterias::node {

// Returns the current usage of the limits that apply to the catalogue.
limits::Uses uses_of(const catalogue::Catalogue& known);

// Returns a finding for each limit that is at least 80 % used, or has recently refused a request.
// The findings name no node. `setting` may be empty if none of these limits is a setting.
std::vector<admin::Finding> findings_of_limits(const limits::Uses& uses,
                                               const limits::Refusals::Counts& refusals = {},
                                               const limits::SettingValue& setting = {});

}  // namespace asterias::node
