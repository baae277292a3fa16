// edge/s3/encryption.h: decides from a request how an object is encrypted (SSE-S3 and SSE-C).
// edge/file does the encryption. Threading: one shard.
#pragma once

#include "edge/file/data_key.h"
#include "edge/s3/call.h"
#include "proto/s3/encryption.h"

namespace asterias::edge_s3 {

// The encryption of the object or upload that a request writes, with its data key.
struct Target {
    edge::Encryption encryption;
    edge::DataKey key;

    std::string etag_of(std::string_view md5) const;
    // With SSE-C, encrypts the checksums among the headers of the object.
    void conceal_checksums(std::vector<file::Header>& headers) const;
};
// Draws a key for a new object or upload, as the request or else its bucket demands.
Checked<Target> new_target(const S3Call& call);
// Returns the key of a multipart upload. The request must have the upload's SSE-C key, if any.
Checked<Target> target_of(const S3Call& call, const file::Multipart& upload);

// Checks the SSE-C key of a request that reads the object, and decrypts the object's checksums.
// `prefix` is s3::kSourceCustomerPrefix for the source of a copy. Only a Download needs the master
// key, so a node without that key can still describe the object.
Checked<edge::Encryption> unlock(const S3Call& call, file::Object& object,
                                 std::string_view prefix = s3::kCustomerPrefix);
// Does the same for the parts of an upload. If `needs_checksums` is false, a request may come
// without the SSE-C key. The parts then lose their checksums, and the result lacks the data key.
Checked<Target> unlock(const S3Call& call, file::PartListing& found, bool needs_checksums);

// Appends the response headers that name the encryption.
void confirm(const edge::Encryption& encryption, http::Pairs& fields);

}  // namespace asterias::edge_s3
