// edge/s3/rights/acls.h: the operations on ACLs, on the policy of a bucket, its PublicAccessBlock
// and its OwnershipControls.
#pragma once

#include "edge/s3/call.h"

namespace asterias::edge_s3 {

// Returns the ACL to store with the object that the call creates, after checking the rights for it.
// The text is empty for the default, by which the bucket's owner has full control.
Checked<std::string> acl_of_upload(S3Call& call);

// Fills in the owner, the ACL and the ownership of a new bucket, after checking the rights for
// them. Returns true if the request asks for more than a private bucket.
Checked<bool> add_acl(S3Call& call, file::MakeBucket& bucket);

}  // namespace asterias::edge_s3
