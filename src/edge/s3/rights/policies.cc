// The operations on the policy of a bucket, its PublicAccessBlock and its OwnershipControls.
#include <algorithm>

#include "edge/s3/operations.h"
#include "proto/s3/acl.h"

namespace asterias::edge_s3 {
namespace {

using RightsDocument = file::Document::Kind;

Checked<> permit_on_bucket(S3Call& call, Action action) {
    TRY(call.permit(action, call.path(), true));
    return call.expect_bucket();
}

// Returns the stored text, or the error `code` if there is none.
Checked<std::string_view> stored_text(S3Call& call, Action action, RightsDocument kind,
                                      std::string_view code) {
    TRY(permit_on_bucket(call, action));
    const std::string_view text = call.settings.text_of(kind);
    if (text.empty()) return s3::fault(404, code, "the bucket does not have this setting");
    return text;
}

// A deletion of nothing also works before an upgrade is finalized. The call must outlive the task.
Served store_text(S3Call& call, RightsDocument kind, std::string text, int status) {
    if (text != call.settings.text_of(kind)) {
        const file::SetDocument change{call.request.name.bucket, {kind, std::move(text)}};
        CO_TRY(checked(co_await call.files.ask(change)));
    }
    co_return call.respond(status);
}

}  // namespace

Served get_bucket_policy(S3Call& call) {
    const std::string_view text = CO_TRY(
        stored_text(call, Action::GetBucketPolicy, RightsDocument::Policy, "NoSuchBucketPolicy"));
    call.exchange.respond(200, {{"Content-Type", "application/json"}}, text);
    co_return Checked<>();
}

Served put_bucket_policy(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::PutBucketPolicy));
    std::string text = CO_TRY(co_await call.read_document());
    const auto valid = edge::check_policy(call.settings, call.request.name.bucket, text);
    if (!valid && valid.error().code == Errc::Conflict)
        co_return s3::fault(403, "AccessDenied", valid.error().context);
    if (!valid) co_return s3::fault(400, "MalformedPolicy", valid.error().context);
    co_return co_await store_text(call, RightsDocument::Policy, std::move(text), 204);
}

Served delete_bucket_policy(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::DeleteBucketPolicy));
    co_return co_await store_text(call, RightsDocument::Policy, "", 204);
}

Served get_bucket_policy_status(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::GetBucketPolicyStatus));
    co_return call.respond(
        s3::Document("PolicyStatus").flag("IsPublic", edge::is_public(call.settings)));
}

Served get_public_access_block(S3Call& call) {
    s3::Document document = s3::public_access_block_document(
        CO_TRY(stored_text(call, Action::GetBucketPublicAccessBlock, RightsDocument::PublicAccess,
                           "NoSuchPublicAccessBlockConfiguration")));
    co_return call.respond(document);
}

Served put_public_access_block(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::PutBucketPublicAccessBlock));
    const std::string text = CO_TRY(co_await call.read_document());
    std::string stored = CO_TRY(s3::read_public_access_block(text));
    co_return co_await store_text(call, RightsDocument::PublicAccess, std::move(stored), 200);
}

Served delete_public_access_block(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::PutBucketPublicAccessBlock));
    co_return co_await store_text(call, RightsDocument::PublicAccess, "", 204);
}

Served get_ownership_controls(S3Call& call) {
    s3::Document document = s3::ownership_document(
        CO_TRY(stored_text(call, Action::GetBucketOwnershipControls, RightsDocument::Ownership,
                           "OwnershipControlsNotFoundError")));
    co_return call.respond(document);
}

Served put_ownership_controls(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::PutBucketOwnershipControls));
    const std::string text = CO_TRY(co_await call.read_document());
    std::string name = CO_TRY(s3::read_ownership(text));
    const policy::Acl acl = edge::bucket_acl(call.settings);
    const auto is_foreign = [&acl](const policy::Grant& grant) { return grant.user != acl.owner; };
    if (name == policy::kOwnerEnforced && std::ranges::any_of(acl.grants, is_foreign))
        co_return s3::fault(400, "InvalidBucketAclWithObjectOwnership",
                            "make the ACL of the bucket private before you turn ACLs off");
    co_return co_await store_text(call, RightsDocument::Ownership, std::move(name), 200);
}

Served delete_ownership_controls(S3Call& call) {
    CO_TRY(permit_on_bucket(call, Action::PutBucketOwnershipControls));
    co_return co_await store_text(call, RightsDocument::Ownership, "", 204);
}

}  // namespace asterias::edge_s3
