// tool/rdb/stream_fetch.h: a stream that is too large for DUMP, read page by page.
// Threading: one thread.
#pragma once

#include "tool/transfer/transfer_link.h"
#include "wire/rdb/format.h"

namespace asterias::app {

// Visits its elements in their order. The groups are read first, and held in memory: so if the
// stream is in use, a group may deliver an entry again, but never passes over one.
// False if the visitor has ended the reading, or the key is no stream any more.
Result<bool> fetch_stream(Link& link, const std::string& key, const rdb::Visitor& visit);

}  // namespace asterias::app
