// base/checksum/crc32c_combine.h: the CRC-32C of two texts in a row, without reading them again.
#pragma once

#include <cstdint>

namespace asterias {

// Returns crc32c(a + b), given crc32c(a), crc32c(b) and the length of b in bytes.
uint32_t crc32c_combine(uint32_t crc_a, uint32_t crc_b, uint64_t length_b);

}  // namespace asterias
