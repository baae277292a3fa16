// proto/kafka/bearer.h: the client's message of the SASL mechanism OAUTHBEARER.
// Threading: a pure function. Reference: RFC 7628, section 3.1.
#pragma once

#include <optional>
#include <string>

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::kafka {

struct BearerLogin {
    std::string acts_as, token;  // the first is mostly empty
};

// Ignores the extensions, as Kafka does with those that it does not know.
inline std::optional<BearerLogin> read_bearer_login(std::string_view message) {
    constexpr std::string_view kStart = "auth=bearer ";
    std::string_view header = wire::take_until(message, '\1');
    if (!take_prefix(header, "n,") || !header.ends_with(',')) return std::nullopt;
    header.remove_suffix(1);
    if (!header.empty() && !take_prefix(header, "a=")) return std::nullopt;
    for (const std::string_view pair : wire::split(message, "\1"))
        if (lower_case(pair.substr(0, kStart.size())) == kStart)
            return BearerLogin{std::string(header),
                               std::string(wire::strip(pair.substr(kStart.size())))};
    return std::nullopt;
}

}  // namespace asterias::kafka
