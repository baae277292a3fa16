// app/server/protection.h: what a catalogue, or a data directory, says about strangers.
#pragma once

#include "app/config/open_ways.h"
#include "wire/admin/findings.h"

namespace asterias::app {

config::Protection protection_of(const catalogue::Catalogue& catalogue);
// Nothing if no node lives in the directory.
std::optional<config::Protection> protection_in(const std::string& directory);
// Advice, so that the exit code of `asterias why` stays as it was for an open cluster.
std::vector<admin::Finding> findings_of_open_ways(const config::Settings& settings,
                                                  const catalogue::Catalogue& catalogue);

}  // namespace asterias::app
