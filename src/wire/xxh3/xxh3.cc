#include "wire/xxh3/xxh3.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/big_endian.h"

namespace asterias::xxh3 {

std::string hex64(std::string_view bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    const uint64_t hash = XXH3_64bits(bytes.data(), bytes.size());
    std::string text;
    for (int shift = 60; shift >= 0; shift -= 4)
        text += kDigits[(hash >> shift) & 15];
    return text;
}

std::string raw128(std::string_view bytes) {
    const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
    return big_endian(hash.high64) + big_endian(hash.low64);
}

}  // namespace asterias::xxh3
