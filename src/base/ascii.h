// base/ascii.h: locale-independent functions on ASCII letters and digits. Pure.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace asterias {

constexpr char lower_letter(char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
inline std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& c : lower)
        c = lower_letter(c);
    return lower;
}
inline std::string upper_case(std::string_view text) {
    std::string upper(text);
    for (char& c : upper)
        if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
    return upper;
}

// Removes `prefix` from the front of `text`, or returns false if it is not there.
constexpr bool take_prefix(std::string_view& text, std::string_view prefix) {
    if (!text.starts_with(prefix)) return false;
    text.remove_prefix(prefix.size());
    return true;
}

// Returns two lower-case hexadecimal digits for each byte.
inline std::string to_hex(std::string_view bytes) {
    constexpr std::string_view kHexDigits = "0123456789abcdef";
    std::string digits;
    digits.reserve(2 * bytes.size());
    for (const char byte : bytes)
        digits += {kHexDigits[byte >> 4 & 15], kHexDigits[byte & 15]};
    return digits;
}

// Returns nothing unless the whole text is a number that fits. An integer may have a `base`.
template <typename Number = uint64_t>
std::optional<Number> to_number(std::string_view text, auto... base) {
    Number number = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), number, base...);
    return error == std::errc() && end == text.end() ? std::optional(number) : std::nullopt;
}

// Returns nothing unless the whole text is pairs of hexadecimal digits, in either case.
inline std::optional<std::string> from_hex(std::string_view digits) {
    std::string bytes;
    for (; digits.size() >= 2; digits.remove_prefix(2)) {
        const auto byte = to_number<uint8_t>(digits.substr(0, 2), 16);
        if (!byte) return std::nullopt;
        bytes += static_cast<char>(*byte);
    }
    return digits.empty() ? std::optional(std::move(bytes)) : std::nullopt;
}

}  // namespace asterias
