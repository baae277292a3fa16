#include "base/checksum/crc32c.h"

#include <array>
#include <cstring>
#ifdef __SSE4_2__
#include <nmmintrin.h>
#elif defined(__ARM_FEATURE_CRC32)
#include <arm_acle.h>
#endif

namespace asterias {
#if defined(__SSE4_2__) || defined(__ARM_FEATURE_CRC32)
namespace {

// The instruction takes up to three cycles, but the processor can begin one in each cycle. So three
// stripes are summed side by side. A checksum is linear, so tables can then move it past a stripe.
constexpr size_t kStripeBytes = 1024;

constexpr auto kPastStripe = [] {
    std::array<std::array<uint32_t, 256>, 4> tables{};
    uint32_t moved = uint32_t{1} << 31;  // the highest bit, which stands for the polynomial 1
    const auto shift = [&moved] { moved = (moved >> 1) ^ (0x82F63B78u & (0u - (moved & 1))); };
    for (size_t i = 0; i < 8 * kStripeBytes; ++i)
        shift();
    for (size_t bit = 32; bit-- > 0; shift())
        for (uint32_t byte = 0; byte < 256; ++byte)
            if (byte >> (bit % 8) & 1) tables[bit / 8][byte] ^= moved;
    return tables;
}();

uint64_t past_stripe(uint64_t crc) {
    return kPastStripe[0][crc & 0xFF] ^ kPastStripe[1][crc >> 8 & 0xFF] ^
           kPastStripe[2][crc >> 16 & 0xFF] ^ kPastStripe[3][crc >> 24];
}

uint64_t add_word(uint64_t crc, const char* at) {
    uint64_t word;
    std::memcpy(&word, at, 8);
#ifdef __SSE4_2__
    return _mm_crc32_u64(crc, word);
#else
    return __crc32cd(static_cast<uint32_t>(crc), word);
#endif
}

uint32_t add_byte(uint32_t crc, uint8_t byte) {
#ifdef __SSE4_2__
    return _mm_crc32_u8(crc, byte);
#else
    return __crc32cb(crc, byte);
#endif
}

}  // namespace

uint32_t crc32c(std::string_view data, uint32_t seed) {
    uint64_t crc = ~seed;
    const char* p = data.data();
    size_t n = data.size();
    for (; n >= 3 * kStripeBytes; p += 3 * kStripeBytes, n -= 3 * kStripeBytes) {
        uint64_t second = 0, third = 0;
        // The stripes mislead the processor's own prefetching.
        const char* const next = n >= 6 * kStripeBytes ? p + 3 * kStripeBytes : p;
        for (size_t i = 0; i < kStripeBytes; i += 8) {
            __builtin_prefetch(next + 3 * i);
            crc = add_word(crc, p + i);
            second = add_word(second, p + kStripeBytes + i);
            third = add_word(third, p + 2 * kStripeBytes + i);
        }
        crc = past_stripe(past_stripe(crc) ^ second) ^ third;
    }
    for (; n >= 8; p += 8, n -= 8)
        crc = add_word(crc, p);
    auto crc32 = static_cast<uint32_t>(crc);
    for (; n > 0; ++p, --n)
        crc32 = add_byte(crc32, static_cast<uint8_t>(*p));
    return ~crc32;
}

#else
namespace {
constexpr std::array<uint32_t, 256> make_table() {
    std::array<uint32_t, 256> table{};
    for (uint32_t i = 0; i < 256; ++i) {
        uint32_t crc = i;
        for (int bit = 0; bit < 8; ++bit)
            crc = (crc >> 1) ^ (0x82F63B78u & (0u - (crc & 1)));
        table[i] = crc;
    }
    return table;
}
constexpr auto kTable = make_table();
}  // namespace

uint32_t crc32c(std::string_view data, uint32_t seed) {
    uint32_t crc = ~seed;
    for (char c : data)
        crc = (crc >> 8) ^ kTable[(crc ^ static_cast<uint8_t>(c)) & 0xFF];
    return ~crc;
}
#endif
}  // namespace asterias
