// proto/http/percent.h: makes a part of a URL of any text.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace asterias::http {

// Escapes all but the unreserved characters (RFC 3986, section 2.3).
inline std::string percent_encoded(std::string_view text) {
    constexpr std::string_view kDigits = "0123456789ABCDEF";
    std::string out;
    for (const char c : text) {
        const auto byte = static_cast<uint8_t>(c);
        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
            std::string_view("-._~").contains(c))
            out += c;
        else
            out.append({'%', kDigits[byte >> 4], kDigits[byte & 15]});
    }
    return out;
}

}  // namespace asterias::http
