// facet/mqtt/figures.h: the statistics of the whole cluster, which doors publish under $SYS.
#pragma once

#include "facet/mqtt/store.h"

namespace asterias::mqtt {

kv::Reply add_tally(Store& store, const Tally& tally);
// The argument is ignored.
Figures read_figures(Store& store, const Tally&);

}  // namespace asterias::mqtt
