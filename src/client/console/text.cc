#include "client/console/text.h"

#include <algorithm>
#include <cstdint>
#include <cstdio>

#include "base/text.h"

namespace asterias::app {
namespace {

std::string json_escape(char code) {
    char text[8];
    std::snprintf(text, sizeof text, "\\u%04x", static_cast<unsigned>(static_cast<uint8_t>(code)));
    return text;
}

std::string base64(std::string_view bytes) {
    constexpr std::string_view kLetters =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    std::string out;
    for (size_t i = 0; i < bytes.size(); i += 3) {
        uint32_t three = 0;
        for (size_t k = 0; k < 3; ++k)
            three = three << 8 | (i + k < bytes.size() ? static_cast<uint8_t>(bytes[i + k]) : 0u);
        for (size_t k = 0; k < 4; ++k)
            out += i + k <= bytes.size() ? kLetters[three >> (18 - 6 * k) & 63] : '=';
    }
    return out;
}

}  // namespace

bool is_utf8(std::string_view text) {
    while (!text.empty()) {
        const size_t size = character_bytes(text);
        if (size == 0) return false;
        text.remove_prefix(size);
    }
    return true;
}

std::string json_string(std::string_view text) {
    std::string out = "\"";
    while (!text.empty()) {
        const size_t size = character_bytes(text);
        const char c = text[0];
        if (size == 0)
            out += "\\ufffd";
        else if (c == '"' || c == '\\')
            out.append({'\\', c});
        else if (static_cast<uint8_t>(c) < 0x20 || c == 0x7F)
            out += json_escape(c);
        else if (c == '\xC2' && static_cast<uint8_t>(text[1]) < 0xA0)  // C1
            out += json_escape(text[1]);
        else
            out += text.substr(0, size);
        text.remove_prefix(std::max<size_t>(size, 1));
    }
    return out + "\"";
}

std::string json_bytes(std::string_view name, std::string_view bytes) {
    if (is_utf8(bytes)) return "\"" + std::string(name) + "\":" + json_string(bytes);
    return "\"" + std::string(name) + "_base64\":\"" + base64(bytes) + "\"";
}

std::string shown(std::string_view bytes) {
    std::string doubled;
    for (const char c : bytes)
        doubled.append(c == '\\' ? 2 : 1, c);
    return without_controls(doubled);
}

std::string cut(std::string text, size_t columns) {
    if (text.size() <= columns) return text;
    text.resize(columns < 3 ? columns : columns - 3);
    while (!is_utf8(text))  // not in the middle of a character
        text.pop_back();
    return columns < 3 ? text : text + "...";
}

}  // namespace asterias::app
