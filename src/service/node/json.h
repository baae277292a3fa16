// service/node/json.h: the little JSON that a node writes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace asterias::node {

// Text of any bytes as a JSON string; control characters become spaces. It is an object, since
// std::quoted would win over a function for an argument of type std::string.
inline constexpr auto quoted = [](std::string_view text) {
    std::string out = "\"";
    for (char c : text) {
        if (c == '"' || c == '\\') out += '\\';
        if (static_cast<unsigned char>(c) < 0x20)
            out += ' ';
        else
            out += c;
    }
    return out + "\"";
};
inline std::string number(uint64_t n) { return std::to_string(n); }
inline std::string boolean(bool b) { return b ? "true" : "false"; }
// The items are JSON texts.
inline std::string array(const std::vector<std::string>& items) {
    std::string out;
    for (const auto& item : items)
        out += (out.empty() ? "" : ",") + item;
    return "[" + out + "]";
}

}  // namespace asterias::node
