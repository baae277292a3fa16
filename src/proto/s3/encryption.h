// proto/s3/encryption.h: the headers and the document that ask for server-side encryption.
// No error quotes a client's key.
// Threading: values and pure functions.
#pragma once

#include "proto/s3/request.h"

namespace asterias::s3 {

inline constexpr const char* kSseHeader = "x-amz-server-side-encryption";
// The names of the three headers with a client's key (SSE-C) begin with one of these prefixes.
inline constexpr std::string_view kCustomerPrefix = "x-amz-server-side-encryption-customer-";
inline constexpr std::string_view kSourceCustomerPrefix =
    "x-amz-copy-source-server-side-encryption-customer-";

// Returns the 32 bytes of the client's key, or an empty text if the request has none.
Checked<std::string> customer_key_in(const Request& request, std::string_view prefix);

// Returns true if a write asks for SSE-S3. Refuses SSE-KMS, and SSE-S3 together with SSE-C.
Checked<bool> asks_for_master_key(const Request& request);

// The default encryption of a bucket, which is always SSE-S3.
struct EncryptionRule {
    bool has_bucket_key = false;  // a hint that saves calls to a KMS
};
// Parses the body of PutBucketEncryption.
Checked<EncryptionRule> read_encryption_rule(std::string_view text);

// Returns the headers that confirm SSE-C in a response.
http::Pairs customer_fields(std::string_view key);

}  // namespace asterias::s3
