// edge/shared/users/authorization.h: the header Authorization, for the doors that speak HTTP.
// Reference: RFC 7617, RFC 6750. Threading: a pure function.
#pragma once

#include "edge/shared/users/logins.h"
#include "proto/http/request.h"
#include "wire/json/json.h"

namespace asterias::edge {

struct Credentials {
    std::string name, password;
};

// A token is a password of the user `default`.
inline std::optional<Credentials> credentials_in(std::string_view header) {
    const std::string_view scheme = http::cut(header, " "), rest = http::trimmed(header);
    if (http::is_named(scheme, "bearer") && !token_id_of(rest).empty())
        return Credentials{kDefaultUser, std::string(rest)};
    const auto decoded = http::is_named(scheme, "basic") ? json::from_base64(rest) : std::nullopt;
    const size_t colon = decoded ? decoded->find(':') : std::string::npos;
    if (!decoded || colon == std::string::npos) return std::nullopt;
    return Credentials{colon == 0 ? kDefaultUser : decoded->substr(0, colon),
                       decoded->substr(colon + 1)};
}

}  // namespace asterias::edge
