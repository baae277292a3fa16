#include "facet/all/packed_values.h"

#include "core/store/record.h"
#include "facet/chunk/stripe.h"
#include "facet/topic/records.h"

namespace asterias::kv {

std::string_view pack_stream_of(std::string_view key) {
    if (key.size() <= kElementPrefixBytes || key[0] != static_cast<char>(Space::Elements))
        return {};
    const char table = key[kElementPrefixBytes];
    const bool is_packed = table == std::to_underlying(topic::Table::Batch) ||
                           table == std::to_underlying(chunk::Table::Chunk);
    return is_packed ? key.substr(0, kDataPrefixBytes) : std::string_view();
}

bool replaces_chunk(std::string_view key, const Bytes& value) {
    const auto place = chunk::address_in_row(chunk::Table::Chunk, key);
    const auto stripe = place ? chunk::stripe_in(*place, value) : std::nullopt;
    return stripe && stripe->generation > 1;
}

}  // namespace asterias::kv
