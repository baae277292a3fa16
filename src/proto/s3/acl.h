// proto/s3/acl.h: the headers and documents with which requests set ACLs, a PublicAccessBlock and
// the ownership of objects. Threading: pure functions.
#pragma once

#include "proto/policy/acl.h"
#include "proto/s3/xml.h"

namespace asterias::s3 {

struct Owners {
    std::string of_resource, of_bucket;
};
// Reads x-amz-acl or the headers x-amz-grant-*. Returns nothing if the request has none of them.
Checked<std::optional<policy::Acl>> acl_in_headers(const Request& request, const Owners& owners);
// Reads an AccessControlPolicy, which cannot change the owner.
Checked<policy::Acl> read_acl(std::string_view text, const std::string& owner);
Document acl_document(const policy::Acl& acl);

// The two readers return the text that is stored, and the two writers take it.
Checked<std::string> read_public_access_block(std::string_view text);
Document public_access_block_document(std::string_view stored);
Checked<std::string> read_ownership(std::string_view text);
Document ownership_document(std::string_view stored);
// Checks a value of ObjectOwnership.
Checked<> check_ownership(std::string_view name);

}  // namespace asterias::s3
