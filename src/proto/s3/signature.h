// proto/s3/signature.h: signatures of versions 4 and 2, in the header Authorization or in a
// presigned URL. Any region is accepted. Reference: "Authenticating Requests" in the API of S3.
// Threading: values and pure functions.
#pragma once

#include "proto/s3/limits.def"
#include "proto/s3/request.h"

namespace asterias::s3 {

// How a request says that it is signed. Nothing in here is verified yet.
struct Claim {
    int version = 4;
    bool is_presigned = false;
    std::string key_id, signature;
    std::string date{};                     // as it is signed; the end of a URL of version 2
    std::string scope{}, signed_headers{};  // of version 4
    int64_t not_before = 0, not_after = 0;  // seconds since 1970
};

// Returns nothing for a request without a signature.
Checked<std::optional<Claim>> claim_of(const Request& request);
Checked<> check_time(const Claim& claim, int64_t second);

// The signatures of the chunks of a body, each of which covers the one before it.
class SignatureChain {
public:
    SignatureChain(std::string key, const Claim& claim)
        : key_(std::move(key)), context_(claim.date + "\n" + claim.scope), last_(claim.signature) {}

    // Each takes the SHA-256 of the bytes, and returns whether the signature is right.
    bool follow_chunk(std::string_view hash, std::string_view signature);
    bool follow_trailer(std::string_view hash, std::string_view signature);

private:
    bool follow(std::string_view kind, const std::string& hashes, std::string_view signature);

    std::string key_, context_, last_;
};

// Returns the chain for the body, if the version is 4.
Checked<std::optional<SignatureChain>> verify(const Request& request, const Claim& claim,
                                              std::string_view secret);

}  // namespace asterias::s3
