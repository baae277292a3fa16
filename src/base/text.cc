#include "base/text.h"

#include <algorithm>
#include <cstdint>

namespace asterias {
namespace {

// Requires: `character` is one character of UTF-8.
bool is_control(std::string_view character) {
    const auto first = static_cast<uint8_t>(character[0]);
    return first < 0x20 || first == 0x7F ||
           (first == 0xC2 && static_cast<uint8_t>(character[1]) < 0xA0);
}

void append_escapes(std::string& out, std::string_view bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    for (const char c : bytes) {
        const auto byte = static_cast<uint8_t>(c);
        if (c == '\n')
            out += "\\n";
        else
            out.append({'\\', 'x', kDigits[byte / 16], kDigits[byte % 16]});
    }
}

}  // namespace

size_t character_bytes(std::string_view text) {
    const auto at = [&](size_t i) { return static_cast<uint8_t>(text[i]); };
    const uint8_t first = at(0);
    if (first < 0x80) return 1;
    const size_t size = size_t{2} + (first >= 0xE0 ? 1 : 0) + (first >= 0xF0 ? 1 : 0);
    if (first < 0xC2 || first > 0xF4 || text.size() < size) return 0;
    for (size_t i = 1; i < size; ++i)
        if ((at(i) & 0xC0) != 0x80) return 0;
    // Longer than it needs to be, half of a surrogate pair, or beyond the last character.
    if ((first == 0xE0 && at(1) < 0xA0) || (first == 0xED && at(1) > 0x9F) ||
        (first == 0xF0 && at(1) < 0x90) || (first == 0xF4 && at(1) > 0x8F))
        return 0;
    return size;
}

std::string without_controls(std::string_view bytes, std::string_view kept) {
    std::string out;
    out.reserve(bytes.size());
    while (!bytes.empty()) {
        const size_t size = character_bytes(bytes);
        const std::string_view next = bytes.substr(0, std::max<size_t>(size, 1));
        if (size == 0 || (is_control(next) && !kept.contains(next)))
            append_escapes(out, next);
        else
            out += next;
        bytes.remove_prefix(next.size());
    }
    return out;
}

}  // namespace asterias
