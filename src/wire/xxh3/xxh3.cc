#include "wire/xxh3/xxh3.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/ascii.h"
#include "base/big_endian.h"

namespace asterias::xxh3 {

uint64_t hash64(std::string_view bytes) { return XXH3_64bits(bytes.data(), bytes.size()); }

std::string hex64(std::string_view bytes) { return to_hex(big_endian(hash64(bytes))); }

std::string raw128(std::string_view bytes) {
    const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
    return big_endian(hash.high64) + big_endian(hash.low64);
}

}  // namespace asterias::xxh3
