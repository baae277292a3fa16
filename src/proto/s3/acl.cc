#include "proto/s3/acl.h"

#include <algorithm>

#include "base/result.h"
#include "proto/http/message.h"
#include "proto/policy/limits.def"

namespace asterias::s3 {
namespace {

using policy::Grantee, policy::Permission;

// In the order of policy::Grantee and of policy::Permission.
constexpr std::string_view kGroupUris[] = {
    "", "http://acs.amazonaws.com/groups/global/AllUsers",
    "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
    "http://acs.amazonaws.com/groups/s3/LogDelivery"};
constexpr std::string_view kGrantHeaders[] = {"x-amz-grant-read", "x-amz-grant-write",
                                              "x-amz-grant-read-acp", "x-amz-grant-write-acp",
                                              "x-amz-grant-full-control"};
constexpr std::string_view kBlockSwitches[] = {policy::kBlockPublicAcls, policy::kIgnorePublicAcls,
                                               policy::kBlockPublicPolicy,
                                               policy::kRestrictPublicBuckets};

std::unexpected<Fault> malformed_acl(std::string why) {
    return fault(400, "MalformedACLError", std::move(why));
}

// `kind` is id, uri or emailAddress, in any case.
Checked<> add_grant(policy::Acl& acl, Permission permission, std::string_view kind,
                    std::string_view value) {
    if (acl.grants.size() == policy::kGrantsMax)
        return malformed_acl("an ACL may have 100 grants (s3-grants-max)");
    if (http::is_named(kind, "emailaddress"))
        return fault(400, "UnresolvableGrantByEmailAddress",
                     "users have no email addresses here; give the name of a user as its ID");
    const auto group = std::ranges::find(kGroupUris, value);
    if (!value.empty() && http::is_named(kind, "id"))
        acl.grants.push_back({permission, Grantee::User, std::string(value)});
    else if (!value.empty() && http::is_named(kind, "uri") && group != std::end(kGroupUris))
        acl.grants.push_back({permission, static_cast<Grantee>(group - std::begin(kGroupUris))});
    else
        return invalid("a grantee is the ID of a user, or the URI of one of S3's three groups");
    return {};
}

Checked<policy::Acl> canned_acl(std::string_view name, const Owners& owners) {
    using enum Permission;
    policy::Acl acl = policy::Acl::private_to(owners.of_resource);
    std::vector<policy::Grant>& grants = acl.grants;
    if (name == "public-read" || name == "public-read-write") {
        grants.push_back({Read, Grantee::AllUsers});
        if (name != "public-read") grants.push_back({Write, Grantee::AllUsers});
    } else if (name == "authenticated-read") {
        grants.push_back({Read, Grantee::AuthenticatedUsers});
    } else if (name == "bucket-owner-read" || name == "bucket-owner-full-control") {
        const Permission permission = name == "bucket-owner-read" ? Read : FullControl;
        if (owners.of_bucket != owners.of_resource)
            grants.push_back({permission, Grantee::User, owners.of_bucket});
    } else if (name == "log-delivery-write") {
        grants.push_back({Write, Grantee::LogDelivery});
        grants.push_back({ReadAcl, Grantee::LogDelivery});
    } else if (name != "private" && name != "aws-exec-read") {  // no request comes from EC2
        return invalid("there is no canned ACL " + std::string(name));
    }
    return acl;
}

void add_identity(Document& document, std::string_view name) {
    document.text("ID", name).text("DisplayName", name);
}

void add_grant_element(Document& document, const policy::Grant& grant) {
    const std::string type = grant.grantee == Grantee::User ? "CanonicalUser" : "Group";
    document.open("Grant").open(
        "Grantee",
        R"(xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=")" + type + '"');
    if (grant.grantee == Grantee::User)
        add_identity(document, grant.user);
    else
        document.text("URI", kGroupUris[std::to_underlying(grant.grantee)]);
    document.close().text("Permission", policy::kPermissions[std::to_underlying(grant.permission)]);
    document.close();
}

}  // namespace

Checked<std::optional<policy::Acl>> acl_in_headers(const Request& request, const Owners& owners) {
    policy::Acl acl{owners.of_resource};
    for (size_t i = 0; i < std::size(kGrantHeaders); ++i)
        for (std::string_view value :
             http::items_of(request.header(kGrantHeaders[i]).value_or(""))) {
            const std::string_view kind = http::trimmed(http::cut(value, "="));
            value = http::trimmed(value);
            if (value.size() >= 2 && value.starts_with('"') && value.ends_with('"'))
                value = value.substr(1, value.size() - 2);
            TRY(add_grant(acl, static_cast<Permission>(i), kind, value));
        }
    const std::string_view canned = request.header("x-amz-acl").value_or("");
    if (canned.empty()) return acl.grants.empty() ? std::nullopt : std::optional(std::move(acl));
    if (!acl.grants.empty())
        return fault(400, "InvalidRequest", "a request may have x-amz-acl or grants, but not both");
    return TRY(canned_acl(canned, owners));
}

Checked<policy::Acl> read_acl(std::string_view text, const std::string& owner) {
    const auto root = Element::parse(text, "AccessControlPolicy");
    if (!root) return malformed_acl(root.error().message);
    if (const std::string id = root->child("Owner").child("ID").text(); !id.empty() && id != owner)
        return invalid("an ACL cannot change the owner, who is " + owner);
    policy::Acl acl{owner};
    for (const Element& grant : root->child("AccessControlList").children("Grant")) {
        const auto permission = policy::permission_named(grant.child("Permission").text());
        if (!permission) return malformed_acl("a Grant has no known Permission");
        const Element grantee = grant.child("Grantee");
        const char* kind = grantee.child("ID")    ? "ID"
                           : grantee.child("URI") ? "URI"
                                                  : "EmailAddress";
        if (!grantee.child(kind)) return malformed_acl("a Grant has no Grantee");
        TRY(add_grant(acl, *permission, kind, grantee.child(kind).text()));
    }
    return acl;
}

// The groups come first, as in the answers of Ceph.
Document acl_document(const policy::Acl& acl) {
    Document document("AccessControlPolicy");
    add_identity(document.open("Owner"), acl.owner);
    document.close().open("AccessControlList");
    for (const bool is_user : {false, true})
        for (const policy::Grant& grant : acl.grants)
            if ((grant.grantee == Grantee::User) == is_user) add_grant_element(document, grant);
    return document;
}

Checked<std::string> read_public_access_block(std::string_view text) {
    const Element root = TRY(Element::parse(text, "PublicAccessBlockConfiguration"));
    std::string stored = "on:";
    for (const Element& member : root.children()) {
        const std::string value = http::lower(http::trimmed(member.text()));
        if (std::ranges::count(kBlockSwitches, member.name()) == 0 ||
            (value != "true" && value != "false"))
            return malformed_xml(std::string(member.name()) + " is unknown, or has a wrong value");
        if (value == "true" && !stored.contains(member.name()))
            stored.append(" ").append(member.name());
    }
    return stored;
}

Document public_access_block_document(std::string_view stored) {
    Document document("PublicAccessBlockConfiguration");
    for (const std::string_view name : kBlockSwitches)
        document.flag(name, stored.contains(name));
    return document;
}

Checked<std::string> read_ownership(std::string_view text) {
    const Element root = TRY(Element::parse(text, "OwnershipControls"));
    std::string name = root.child("Rule").child("ObjectOwnership").text();
    if (root.children("Rule").size() != 1 || !check_ownership(name))
        return malformed_xml("it needs one Rule with a known ObjectOwnership");
    return name;
}

Document ownership_document(std::string_view stored) {
    Document document("OwnershipControls");
    document.open("Rule").text("ObjectOwnership", stored);
    return document;
}

Checked<> check_ownership(std::string_view name) {
    if (name == policy::kOwnerEnforced || name == policy::kOwnerPreferred ||
        name == policy::kObjectWriter)
        return {};
    return invalid("the ownership is BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter");
}

}  // namespace asterias::s3
