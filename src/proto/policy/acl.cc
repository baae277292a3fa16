#include "proto/policy/acl.h"

#include <algorithm>
#include <ranges>

namespace asterias::policy {
namespace {

// A grant is stored as a letter of each of these, and then the name of its user.
constexpr std::string_view kPermissionLetters = "rwRWf", kGranteeLetters = "=*+l";

}  // namespace

std::optional<Permission> permission_named(std::string_view name) {
    const auto found = std::ranges::find(kPermissions, name);
    if (found == std::end(kPermissions)) return std::nullopt;
    return static_cast<Permission>(found - std::begin(kPermissions));
}

Acl Acl::private_to(const std::string& owner) {
    return {owner, {{Permission::FullControl, Grantee::User, owner}}};
}

Acl Acl::parse(std::string_view text) {
    Acl acl{std::string(text.substr(0, text.find(' ')))};
    for (const auto part : std::views::split(text.substr(acl.owner.size()), ' ')) {
        const std::string_view word(part);
        if (word.size() < 2) continue;
        const size_t permission = kPermissionLetters.find(word[0]);
        const size_t grantee = kGranteeLetters.find(word[1]);
        if (permission == std::string_view::npos || grantee == std::string_view::npos) continue;
        acl.grants.push_back({static_cast<Permission>(permission), static_cast<Grantee>(grantee),
                              std::string(word.substr(2))});
    }
    return acl;
}

std::string Acl::text() const {
    std::string all = owner;
    for (const Grant& grant : grants) {
        all += {' ', kPermissionLetters[std::to_underlying(grant.permission)],
                kGranteeLetters[std::to_underlying(grant.grantee)]};
        all += grant.user;
    }
    return all;
}

bool Acl::is_public() const { return std::ranges::any_of(grants, &Grant::is_public); }

Acl Acl::within(const Acl& other) const {
    Acl narrower = *this;
    std::erase_if(narrower.grants, [&](const Grant& one) {
        return (one.grantee != Grantee::User || one.user != owner) &&
               std::ranges::count(other.grants, one) == 0;
    });
    return narrower;
}

std::optional<Permission> permission_for(Action action, Subject subject_of_acl) {
    using enum Action;
    struct Row {
        Subject subject;
        Permission permission;
        Action action;
    };
    constexpr Row kRows[] = {{Subject::Bucket, Permission::Read, ListBucket},
                             {Subject::Bucket, Permission::Read, ListBucketVersions},
                             {Subject::Bucket, Permission::Read, ListBucketMultipartUploads},
                             {Subject::Bucket, Permission::Write, PutObject},
                             {Subject::Bucket, Permission::Write, DeleteObject},
                             {Subject::Bucket, Permission::Write, AbortMultipartUpload},
                             {Subject::Bucket, Permission::Write, ListMultipartUploadParts},
                             {Subject::Bucket, Permission::ReadAcl, GetBucketAcl},
                             {Subject::Bucket, Permission::WriteAcl, PutBucketAcl},
                             {Subject::Object, Permission::Read, GetObject},
                             {Subject::Object, Permission::Read, GetObjectVersion},
                             {Subject::Object, Permission::Read, GetObjectAttributes},
                             {Subject::Object, Permission::Read, GetObjectVersionAttributes},
                             {Subject::Object, Permission::ReadAcl, GetObjectAcl},
                             {Subject::Object, Permission::ReadAcl, GetObjectVersionAcl},
                             {Subject::Object, Permission::WriteAcl, PutObjectAcl},
                             {Subject::Object, Permission::WriteAcl, PutObjectVersionAcl}};
    const auto row = std::ranges::find(kRows, action, &Row::action);
    if (row == std::end(kRows) || row->subject != subject_of_acl) return std::nullopt;
    return row->permission;
}

}  // namespace asterias::policy
