// proto/policy/acl.h: the access control lists of S3, and the two settings that limit them, with
// the texts in which they are stored (docs/internals/formats/files.md).
// Reference: "Access control list overview" in the user guide of Amazon S3. Threading: values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "proto/policy/question.h"

namespace asterias::policy {

enum class Permission : uint8_t { Read, Write, ReadAcl, WriteAcl, FullControl };
inline constexpr std::string_view kPermissions[] = {"READ", "WRITE", "READ_ACP", "WRITE_ACP",
                                                    "FULL_CONTROL"};
std::optional<Permission> permission_named(std::string_view name);

// No request belongs to the group LogDelivery.
enum class Grantee : uint8_t { User, AllUsers, AuthenticatedUsers, LogDelivery };

struct Grant {
    Permission permission = Permission::Read;
    Grantee grantee = Grantee::User;
    std::string user{};  // has no space
    bool is_public() const {
        return grantee == Grantee::AllUsers || grantee == Grantee::AuthenticatedUsers;
    }
    bool operator==(const Grant&) const = default;
};

struct Acl {
    std::string owner{};
    std::vector<Grant> grants{};

    // Returns the ACL that gives only its owner full control.
    static Acl private_to(const std::string& owner);
    // Leaves out a grant that it cannot read.
    static Acl parse(std::string_view text);
    std::string text() const;
    bool is_public() const;
    // Returns this ACL without the grants that `other` lacks. Its owner keeps its own.
    Acl within(const Acl& other) const;
    bool operator==(const Acl&) const = default;
};

// Returns the permission that allows the action, in the ACL of a bucket or of an object.
std::optional<Permission> permission_for(Action action, Subject subject_of_acl);

// The four switches of a PublicAccessBlock are stored as the list of those that are on.
inline constexpr std::string_view kBlockPublicAcls = "BlockPublicAcls",
                                  kIgnorePublicAcls = "IgnorePublicAcls",
                                  kBlockPublicPolicy = "BlockPublicPolicy",
                                  kRestrictPublicBuckets = "RestrictPublicBuckets";
// The ownership of objects is stored as one of these names.
inline constexpr std::string_view kOwnerEnforced = "BucketOwnerEnforced",
                                  kOwnerPreferred = "BucketOwnerPreferred",
                                  kObjectWriter = "ObjectWriter";

}  // namespace asterias::policy
