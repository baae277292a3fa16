// wire/xxh3/xxh3.h: the hash XXH3 with the seed 0. Threading: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace asterias::xxh3 {

// The 64-bit hash as 16 lower-case hexadecimal digits.
std::string hex64(std::string_view bytes);
// The 128-bit hash as 16 bytes, the most significant one first.
std::string raw128(std::string_view bytes);

}  // namespace asterias::xxh3
