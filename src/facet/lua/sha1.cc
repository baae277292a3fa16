#include "facet/lua/sha1.h"

#include <array>
#include <bit>
#include <cstdint>

#include "base/ascii.h"
#include "base/big_endian.h"

namespace asterias::lua {
namespace {

constexpr size_t kBlockBytes = 64;
using Digest = std::array<uint32_t, 5>;

void add_block(Digest& digest, std::string_view block) {
    std::array<uint32_t, 80> words{};
    for (size_t i = 0; i < kBlockBytes; ++i)
        words[i / 4] = words[i / 4] << 8 | static_cast<uint8_t>(block[i]);
    for (size_t i = 16; i < words.size(); ++i)
        words[i] = std::rotl(words[i - 3] ^ words[i - 8] ^ words[i - 14] ^ words[i - 16], 1);
    auto [a, b, c, d, e] = digest;
    const auto round = [&](uint32_t mixed, uint32_t word) {
        const uint32_t next = std::rotl(a, 5) + mixed + e + word;
        e = d;
        d = c;
        c = std::rotl(b, 30);
        b = a;
        a = next;
    };
    for (size_t i = 0; i < 20; ++i)
        round(((b & c) | (~b & d)) + 0x5a827999, words[i]);
    for (size_t i = 20; i < 40; ++i)
        round((b ^ c ^ d) + 0x6ed9eba1, words[i]);
    for (size_t i = 40; i < 60; ++i)
        round(((b & c) | (b & d) | (c & d)) + 0x8f1bbcdc, words[i]);
    for (size_t i = 60; i < 80; ++i)
        round((b ^ c ^ d) + 0xca62c1d6, words[i]);
    digest = {digest[0] + a, digest[1] + b, digest[2] + c, digest[3] + d, digest[4] + e};
}

}  // namespace

std::string sha1_hex(std::string_view text) {
    Digest digest{0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0};
    const uint64_t bits = uint64_t{8} * text.size();
    for (; text.size() >= kBlockBytes; text.remove_prefix(kBlockBytes))
        add_block(digest, text);
    std::string tail = std::string(text) + '\x80';
    tail.resize((tail.size() + 8 > kBlockBytes ? 2 * kBlockBytes : kBlockBytes) - 8);
    tail += big_endian(bits);
    for (size_t at = 0; at < tail.size(); at += kBlockBytes)
        add_block(digest, std::string_view(tail).substr(at));
    std::string hex;
    for (const uint32_t word : digest)
        hex += to_hex(big_endian(word, 4));
    return hex;
}

}  // namespace asterias::lua
