#include "core/store/slot.h"

#include <array>

namespace asterias::kv {
namespace {

// CRC-16/XMODEM: the polynomial 0x1021, without reflection, from 0.
constexpr auto kCrc16OfByte = [] {
    std::array<uint16_t, 256> table{};
    for (uint32_t byte = 0; byte < table.size(); ++byte) {
        uint32_t crc = byte << 8;
        for (int bit = 0; bit < 8; ++bit)
            crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
        table[byte] = static_cast<uint16_t>(crc);
    }
    return table;
}();

}  // namespace

std::string_view hash_tag_of(std::string_view key) {
    const size_t open = key.find('{');
    if (open == std::string_view::npos) return key;
    const size_t close = key.find('}', open);
    if (close == std::string_view::npos || close == open + 1) return key;
    return key.substr(open + 1, close - open - 1);
}

uint32_t slot_of(std::string_view key) {
    uint32_t crc = 0;
    for (const char byte : hash_tag_of(key))
        crc = (crc << 8) ^ kCrc16OfByte[((crc >> 8) ^ static_cast<uint8_t>(byte)) & 0xFF];
    return crc % kSlots;
}

}  // namespace asterias::kv
