// proto/s3/browser/form.h: turns an upload by an HTML form into the PUT that it stands for.
// 1. The PUT asks only for what the form's fields ask for. The signature does not cover the headers
//    and the query of the POST, so only the headers that describe the client are carried over.
// 2. The fields are checked against the form's policy here. The PUT carries the policy and its
//    signature, which claim_of() and verify() treat like any other signature.
// Threading: values and pure functions. Reference: "POST Object" and "POST Policy" in the S3 API.
#pragma once

#include "proto/s3/browser/form_reader.h"
#include "proto/s3/request.h"

namespace asterias::s3 {

// Returns true for a POST to a bucket itself.
bool is_form(const Request& request);

// The policy's condition content-length-range.
struct FileSizes {
    uint64_t least = 0, most = UINT64_MAX;
    Checked<> check(uint64_t bytes, bool is_whole) const;
};

struct FormUpload {
    Request put;  // without a length
    FileSizes sizes;
    int status = 204;      // of a success
    std::string redirect;  // where the browser goes after a success, or empty

    // Returns `redirect` with the parameters that name the stored object.
    std::string redirect_for(std::string_view etag) const;
};

// `second` is the present time, which decides whether the policy has expired.
Checked<FormUpload> upload_of(const Request& post, FormFields fields, int64_t second);

}  // namespace asterias::s3
