// proto/s3/browser/form_policy.h: the document in which a signer states what a form may upload.
// Threading: pure functions. Reference: "POST Policy" in the S3 API.
#pragma once

#include "proto/s3/browser/form.h"

namespace asterias::s3 {

// Succeeds if the policy among the fields has not expired, all its conditions hold, and a condition
// names each field. Returns the sizes that the policy allows. It does not check the signature.
Checked<FileSizes> check_form_policy(const FormFields& fields, int64_t second);

}  // namespace asterias::s3
