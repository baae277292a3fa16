// facet/topic/restored.h: what a restore changes in the partitions of topics.
#pragma once

#include "core/store/items.h"

namespace asterias::topic {

// Returns an item of a backup of a group of logs as a restore loads it. A transaction that was open
// takes no further batch, since that may be of a later transaction of its producer, and the saved
// one may have been committed. An item that cannot be decoded stays as it is.
kv::Item restored(kv::Item item);

}  // namespace asterias::topic
