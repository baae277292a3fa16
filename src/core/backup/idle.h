// core/backup/idle.h: tells changes of data from the entries that an idle cluster keeps writing.
// The answer only decides how soon a segment is stored. Threading: pure functions.
#pragma once

#include "core/catalogue/catalogue.h"
#include "core/stream/types.h"

namespace asterias::backup {

// Returns false for heartbeats, for keyspaces that no restore brings back, and for `system`, whose
// other changes show in the generation of a moment.
bool changes_data(const catalogue::Catalogue& catalogue, const stream::Run& run);

}  // namespace asterias::backup
