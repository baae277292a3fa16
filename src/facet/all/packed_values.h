// facet/all/packed_values.h: which values of the bulk engine lie in packs.
#pragma once

#include <string_view>

namespace asterias::kv {

// As engine::PackRule::stream_of. The batches of topics and the chunks of files are written once
// and deleted later. Each keyspace has its own packs, because it leaves a node as a whole.
std::string_view pack_stream_of(std::string_view key);

}  // namespace asterias::kv
