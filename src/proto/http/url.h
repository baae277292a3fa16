// proto/http/url.h: splits URLs, and writes and reads percent escapes. Reference: RFC 3986.
// No function here returns an error text, because a URL may contain a password.
// Threading: pure functions and values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace asterias::http {

// SCHEME://[LOGIN@]AUTHORITY[TARGET]. Each part is as it was written, with its percent escapes.
struct Url {
    enum class Syntax : uint8_t {
        // The first '/', '?' or '#' begins the target, so the target may contain '@'.
        Standard,
        // The last '@' ends the login, so a password may contain any character without an escape.
        // Only '/' begins the target.
        AnyPassword,
    };

    std::string scheme{};
    std::optional<std::string> login{};  // USER or USER:PASSWORD
    std::string authority{};             // it may list several servers
    std::string target{};                // the path, the query and the fragment

    // Returns nullopt only if the text has no "://".
    static std::optional<Url> split(std::string_view text, Syntax syntax = Syntax::Standard);

    std::string user() const;
    std::string password() const;
    bool has_target() const { return !target.empty() && target != "/"; }
};

struct HostAndPort {
    std::string host{};  // without brackets
    uint16_t port = 0;
};
// Parses HOST[:PORT], where an IPv6 address is in brackets, and the host may be empty. Returns
// nullopt if the text is malformed, or if the port is 0.
std::optional<HostAndPort> parse_authority(std::string_view text, uint16_t usual_port);

// The destination of a request. No member can add a line or a word to the head of the request.
struct Endpoint : HostAndPort {
    bool has_tls = false;
    std::string authority{}, target{};  // for the header Host, and for the request line
};
// Parses an http or https URL without a login. A URL without a path gets the target "/".
std::optional<Endpoint> parse_endpoint(std::string_view text);

// Escapes all but the unreserved characters (RFC 3986, section 2.3).
std::string percent_encoded(std::string_view text);
// Escapes the bytes of a URL, or of a part of one, that no URL may have. Clients read such bytes in
// a header as Latin-1, and would then ask for another name.
std::string as_url(std::string_view text);
// Returns nullopt for an invalid escape. A plus sign stays as it is.
std::optional<std::string> percent_decoded(std::string_view text);
// Keeps a percent sign that begins no valid escape.
std::string percent_decoded_leniently(std::string_view text);

}  // namespace asterias::http
