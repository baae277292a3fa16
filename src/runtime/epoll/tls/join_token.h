// runtime/epoll/tls/join_token.h: the text with which a machine joins a cluster, "ast1.SECRET.PIN".
// PIN is the fingerprint of the cluster's authority. SECRET is the seed of a key of Ed25519
// (RFC 8032): the cluster stores only the public key, and the machine sends only a signature of its
// own key. So neither a copy of the catalogue nor a server that poses as a node learns the secret.
// Threading: any thread.
#pragma once

#include <string>

#include "base/result.h"

namespace asterias::runtime {

class JoinToken {
public:
    // `authority` is a fingerprint (certificates.h).
    static JoinToken make(std::string authority);
    // Errors: InvalidArgument, which does not repeat the text.
    static Result<JoinToken> parse(std::string_view text);
    static bool verifies(const std::string& id, std::string_view message,
                         const std::string& signature);

    std::string text() const;
    const std::string& authority() const { return authority_; }
    std::string id() const;
    std::string sign(std::string_view message) const;

private:
    JoinToken() = default;
    std::string secret_, authority_;
};

}  // namespace asterias::runtime
