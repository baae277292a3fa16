// facet/lua/sha1.h: SHA-1 (FIPS 180-4), by which clients name scripts.
#pragma once

#include <string>
#include <string_view>

namespace asterias::lua {

inline constexpr size_t kDigestBytes = 40;

// In lower-case hexadecimal digits.
std::string sha1_hex(std::string_view text);

}  // namespace asterias::lua
