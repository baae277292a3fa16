// facet/mqtt/operate.h: how the store evaluates the calls Change and Survey.
#pragma once

#include "facet/mqtt/limits.def"
#include "facet/mqtt/store.h"

namespace asterias::mqtt {

kv::Reply apply_change(Store& store, const Change& change);
kv::Reply take_survey(Store& store, const Survey& survey);

}  // namespace asterias::mqtt
