// facet/all/packed_values.h: which values of the bulk engine lie in packs.
#pragma once

#include <string_view>

#include "base/bytes.h"

namespace asterias::kv {

// As engine::PackRule::stream_of. The batches of topics and the chunks of files are written once
// and deleted later. Each keyspace has its own packs, because it leaves a node as a whole.
std::string_view pack_stream_of(std::string_view key);
// As engine::PackRule::may_replace. It holds for the stripe of a chunk that was converted.
bool replaces_chunk(std::string_view key, const Bytes& value);

}  // namespace asterias::kv
