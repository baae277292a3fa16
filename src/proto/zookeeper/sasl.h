// proto/zookeeper/sasl.h: the server's side of the SASL mechanism DIGEST-MD5, without a security
// layer. Reference: RFC 2831. Threading: pure functions.
#pragma once

#include <functional>
#include <map>
#include <string>

namespace asterias::zookeeper {

std::string digest_challenge(std::string_view nonce);

class DigestResponse {
public:
    explicit DigestResponse(std::string_view text);

    // Returns an empty text if the client has not sent this directive.
    std::string operator[](const std::string& name) const;

    struct Proofs {
        std::string client, server;
    };
    // Returns the directives `response` and `rspauth` that the password yields.
    Proofs proofs(const std::function<std::string(std::string_view)>& md5,
                  const std::string& password) const;

private:
    std::map<std::string, std::string> directives_;
};

}  // namespace asterias::zookeeper
