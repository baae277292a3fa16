// runtime/epoll/tls/certificates.h: makes keys, authorities and certificates (RFC 5280), all as
// PEM.
// Keys that are made here are ECDSA on P-256; an operator's authority may have any that can sign.
// A fingerprint is "sha256:" and the digest of a public key in hexadecimal, as in RFC 7469.
// Threading: any thread.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

struct x509_st;  // of OpenSSL

namespace asterias::runtime {

struct Credentials {
    std::string certificates;  // its own, and then those up to the root
    std::string key;
};

std::string make_key();
// Errors of these two: InvalidArgument.
Result<std::string> fingerprint_of_key(const std::string& key);
struct CertificateFacts {
    std::string fingerprint;
    WallTime expires;
};
// Of the first certificate in the text.
Result<CertificateFacts> facts_of(const std::string& certificates);
std::string fingerprint_of(const x509_st* certificate);

Credentials make_authority(const std::string& name, WallTime now);
// Returns both parts without any other text. Errors: InvalidArgument, if the first one is no
// authority, the key is not its key, the others do not lead to a root, or a client would refuse
// what it signs for `hosts`.
Result<Credentials> check_authority(const Credentials& authority,
                                    const std::vector<std::string>& hosts = {});

struct CertificateWish {
    std::string name;
    std::string key;
    std::vector<std::string> hosts{};  // names and numeric addresses
    WallTime now;
    Duration lifetime;
};
// If `authority` has no key, the certificate signs itself. Requires: the keys are valid.
Credentials issue(const CertificateWish& wish, const Credentials& authority);

// Of the generator for secrets, in hexadecimal.
std::string random_hex(size_t bytes);

}  // namespace asterias::runtime
