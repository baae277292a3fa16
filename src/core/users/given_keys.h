// core/users/given_keys.h: access keys whose ID and secret an administrator has chosen. Such a key
// is stored as a token whose ID has a mark in front, so the format of users stays the same.
// Threading: pure functions.
#pragma once

#include <algorithm>

#include "core/users/users.h"

namespace asterias::users {

inline constexpr std::string_view kGivenKeyStart = "AST=";

inline std::string stored_key_id(std::string_view given) {
    return std::string(kGivenKeyStart).append(given);
}
inline bool is_given_key(const Token& token) { return token.id.starts_with(kGivenKeyStart); }
// Returns the ID that clients and operators know.
inline std::string_view shown_id(const Token& token) {
    return std::string_view(token.id).substr(is_given_key(token) ? kGivenKeyStart.size() : 0);
}

// The least lengths are those of MinIO. The three characters delimit the ID in a signature.
// Errors: InvalidArgument.
inline Result<void> check_given_key(std::string_view id, std::string_view secret) {
    const auto is_plain = [](char c) {
        return c > ' ' && c <= '~' && c != '/' && c != ',' && c != '=';
    };
    if (id.size() < 3 || id.size() > 128 || !std::ranges::all_of(id, is_plain))
        return fail(Errc::InvalidArgument,
                    "the ID of an access key has 3 to 128 ASCII characters, and no space, slash, "
                    "comma or equals sign");
    if (secret.size() < 8 || secret.size() > 256)
        return fail(Errc::InvalidArgument, "the secret of an access key has 8 to 256 bytes");
    return {};
}

}  // namespace asterias::users
