// edge/s3/rights/sts.h: temporary keys, which the S3 port issues by AssumeRole and
// AssumeRoleWithWebIdentity, as MinIO does. The session token of a key is a sealed edge::Pass.
// Threading: one shard. Reference: the API of the AWS Security Token Service.
#pragma once

#include "edge/s3/call.h"
#include "edge/shared/users/passes.h"

namespace asterias::edge_s3 {

bool is_for_sts(const http::Head& head);
// The references must outlive the task.
Served serve_sts(S3Parts& parts, edge_web::Exchange& exchange, const std::string& request_id);
void send_sts_fault(edge_web::Exchange& exchange, const s3::Fault& fault,
                    const std::string& request_id);

// The caller still has to verify the signature, with the secret in the user's pass.
Checked<edge::User> holder_of_temporary_key(edge::Guard& guard, const s3::Claim& claim,
                                            std::string_view token, int64_t second);

}  // namespace asterias::edge_s3
