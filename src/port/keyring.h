// port/keyring.h: the private keys of a node, and the certificates that its ports present. What
// follows from them shows in port/net.h: on a connection between nodes that has TLS, the name of
// the peer is the fingerprint of the key that it proved to hold. The simulator has no keyring.
// Threading: shard 0.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace asterias::port {

class Keyring {
public:
    virtual ~Keyring() = default;

    // The fingerprint of this node's key, or empty if it has none.
    virtual std::string node_key() const = 0;
    // Makes and stores the key if there is none. From then on the peer port also takes TLS.
    virtual Result<std::string> make_node_key() = 0;

    struct Policy {
        std::string name;                  // of this node, for its certificates
        std::string authority;             // PEM
        std::vector<std::string> members;  // the keys that Net::connect() accepts
        bool closed = false;               // the doors serve no plain connection
        bool operator==(const Policy&) const = default;
    };
    // From now on, Net::connect() uses TLS, and the doors take it. Requires: there is a node key.
    virtual void follow(Policy policy) = 0;

    // These two store the key of an authority, and return its certificates. The second one takes
    // PEM. Errors: InvalidArgument (no authority, or the key of another one), or those of the disk.
    virtual Result<std::string> make_authority(const std::string& name) = 0;
    virtual Result<std::string> keep_authority(const std::string& certificates,
                                               const std::string& key) = 0;
    // PEM, or empty if this node lacks the key of the authority that it follows.
    virtual std::string authority_key() const = 0;

    struct NewToken {
        std::string text;  // the secret, for the operator
        std::string id;
    };
    virtual NewToken make_token(const std::string& authority) = 0;
    struct Proof {
        std::string token, signature;  // NewToken::id, and its signature of node_key()
        std::string expected;          // for Net::connect(): a node of the token's authority
    };
    // Errors: InvalidArgument. Requires: there is a node key.
    virtual Result<Proof> prove(const std::string& token_text) const = 0;
    virtual bool verifies(const std::string& token, const std::string& key,
                          const std::string& signature) const = 0;

    struct State {
        std::string authority;  // the fingerprint of the one that it follows
        WallTime authority_expires, certificate_expires;
        bool own_certificate = false;  // the doors present tls-cert instead
        uint64_t plain_clients = 0;    // connections to the doors, except that of HTTP
    };
    virtual State state() const = 0;
};

}  // namespace asterias::port
