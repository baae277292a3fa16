// proto/oidc/oidc.h: the documents and tokens of an OpenID Connect provider.
// 1. A token needs an RSA or ECDSA signature by a key of the provider's set. Keys and URLs in the
//    header of a token are never used.
// 2. No error repeats a part of a token whose signature was not verified.
// Threading: pure functions and values. Reference: OpenID Connect Core 1.0, RFC 8725.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "proto/http/url.h"
#include "proto/oidc/limits.def"
#include "wire/json/json.h"

namespace asterias::oidc {

// A provider that serves only programs, as Kubernetes does, has nothing but keys.
struct Discovery {
    http::Endpoint keys{};
    std::string authorization_url{};
    std::optional<http::Endpoint> token{}, user_info{};
    bool takes_basic = true;  // otherwise the client's secret belongs into the body
};
// Errors of these three: InvalidArgument.
Result<http::Endpoint> discovery_endpoint(std::string_view issuer);
Result<Discovery> read_discovery(std::string_view text, std::string_view issuer);
struct Key {
    std::string id, type, algorithm, jwk;
};
Result<std::vector<Key>> read_keys(std::string_view text);

struct Expected {
    std::string_view issuer;
    std::vector<std::string_view> audiences;  // one of them is enough
    int64_t second = 0;                       // since 1970
};
struct Verified {
    json::Value claims;
    int64_t expires = 0;
};
// Errors: NotFound (none of these keys has signed it), Timeout (it has expired), InvalidArgument.
Result<Verified> verify(std::string_view token, const std::vector<Key>& keys,
                        const Expected& expected);

// Returns the texts of a claim, which is a text or a list. Dots in `name` may lead into objects.
std::vector<std::string> texts_of(const json::Value& claims, std::string_view name);

struct Mapping {
    std::string group, role, scope;  // the group * is every user, and the scope may be empty
};
// Reads GROUP=ROLE or GROUP=ROLE~PATTERN, separated by commas. Errors: InvalidArgument.
Result<std::vector<Mapping>> read_mappings(std::string_view text);

std::string to_base64url(std::string_view bytes);

}  // namespace asterias::oidc
