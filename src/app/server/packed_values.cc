#include "app/server/packed_values.h"

#include "core/store/record.h"
#include "facet/chunk/calls.h"
#include "facet/topic/records.h"

namespace asterias::app {

std::string_view pack_stream_of(std::string_view key) {
    if (key.size() <= kv::kElementPrefixBytes || key[0] != static_cast<char>(kv::Space::Elements))
        return {};
    const char table = key[kv::kElementPrefixBytes];
    const bool is_packed = table == std::to_underlying(topic::Table::Batch) ||
                           table == std::to_underlying(chunk::Table::Chunk);
    return is_packed ? key.substr(0, kv::kDataPrefixBytes) : std::string_view();
}

}  // namespace asterias::app
