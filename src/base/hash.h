// base/hash.h: 64-bit hashes and checksums of bytes. Pure.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <utility>

namespace asterias {

// The result is the same in every build and version, because engines store it on disk
// (docs/internals/formats/record.md). Do not use it for keys that an attacker can choose.
inline uint64_t stable_hash(std::string_view bytes) {
    constexpr uint64_t kFactor = 0x9E37'79B9'7F4A'7C15ull;
    uint64_t h = bytes.size() * kFactor;
    const auto mix = [&h](uint64_t word) {
        h = (h ^ word) * kFactor;
        h ^= h >> 32;
    };
    const bool has_word = bytes.size() >= 8;
#pragma nounroll
    while (bytes.size() >= 8) {
        uint64_t word;
        std::memcpy(&word, bytes.data(), 8);
        mix(word);
        bytes.remove_prefix(8);
    }
    uint64_t rest = 0;
    if (has_word && !bytes.empty()) {  // a copy of a fixed size needs no call
        std::memcpy(&rest, bytes.data() + bytes.size() - 8, 8);
        rest >>= 64 - 8 * bytes.size();
    } else if (!bytes.empty()) {
        std::memcpy(&rest, bytes.data(), bytes.size());
    }
    mix(rest);
    mix(h >> 29);
    return h;
}

// Computes a reflected CRC for any polynomial, eight bytes at a time. The caller inverts the
// initial and the final value if its format requires that.
template <uint64_t kPolynomial>
uint64_t reflected_crc64(std::string_view bytes, uint64_t crc) {
    static_assert(std::endian::native == std::endian::little);
    // kTables[n][b] is the checksum of the byte b followed by n zeros.
    static constexpr auto kTables = [] {
        std::array<std::array<uint64_t, 256>, 8> tables{};
        for (size_t byte = 0; byte < 256; ++byte) {
            uint64_t sum = byte;
            for (auto& table : tables) {
                for (int bit = 0; bit < 8; ++bit)
                    sum = (sum >> 1) ^ (sum & 1 ? kPolynomial : 0);
                table[byte] = sum;
            }
        }
        return tables;
    }();
    for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
        uint64_t word = 0;
        std::memcpy(&word, bytes.data(), 8);
        word ^= std::exchange(crc, 0);
        for (size_t i = 0; i < 8; ++i)
            crc ^= kTables[7 - i][(word >> (8 * i)) & 255];
    }
    for (const char c : bytes)
        crc = kTables[0][(crc ^ static_cast<uint8_t>(c)) & 255] ^ (crc >> 8);
    return crc;
}

}  // namespace asterias
