#include "base/checksum/crc32c_combine.h"

namespace asterias {
namespace {

// Multiplies two polynomials over GF(2), modulo the polynomial of CRC-32C. As in the checksum, the
// highest bit is the coefficient of x^0.
uint32_t castagnoli_product(uint32_t a, uint32_t b) {
    uint32_t product = 0;
    for (; a != 0; a <<= 1) {
        if (a >> 31) product ^= b;
        b = (b >> 1) ^ (b & 1 ? 0x82F63B78U : 0);
    }
    return product;
}

}  // namespace

// A CRC is linear: each byte of b multiplies the share of a by x^8, and the inversions at the end
// of a and at the start of b cancel. The power is computed by repeated squaring.
uint32_t crc32c_combine(uint32_t crc_a, uint32_t crc_b, uint64_t length_b) {
    uint32_t power = 0x80000000U >> 8;  // x^8
    for (; length_b != 0; length_b >>= 1) {
        if (length_b & 1) crc_a = castagnoli_product(crc_a, power);
        power = castagnoli_product(power, power);
    }
    return crc_a ^ crc_b;
}

}  // namespace asterias
