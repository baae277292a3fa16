// facet/mqtt/operate.h: how the store evaluates the calls Change and Survey, and the statistics
// that doors publish under $SYS.
#pragma once

#include "facet/mqtt/limits.def"
#include "facet/mqtt/store.h"

namespace asterias::mqtt {

// How the store evaluates the calls Change and Survey.

kv::Reply apply_change(Store& store, const Change& change);
kv::Reply take_survey(Store& store, const Survey& survey);

// The statistics of the whole cluster, which doors publish under $SYS.

kv::Reply add_tally(Store& store, const Tally& tally);
// The argument is ignored.
Figures read_figures(Store& store, const Tally&);

}  // namespace asterias::mqtt
