// The tags of objects and of buckets. A bucket stores its tags in the form of x-amz-tagging.
#include "edge/s3/operations.h"
#include "edge/s3/versions.h"
#include "proto/s3/versions.h"

namespace asterias::edge_s3 {
namespace {

file::Tags stored_tags(const http::Pairs& pairs) {
    file::Tags tags;
    tags.reserve(pairs.size());
    for (const auto& [key, value] : pairs)
        tags.push_back({key, value});
    return tags;
}

Checked<> respond_with_tags(S3Call& call, const file::Tags& tags) {
    s3::Document result("Tagging");
    result.open("TagSet");
    for (const auto& [key, value] : tags)
        result.open("Tag").text("Key", key).text("Value", value).close();
    return call.respond(result);
}

}  // namespace

Checked<file::Tags> tags_of(const s3::Request& request) {
    const std::string_view header = request.header("x-amz-tagging").value_or("");
    return stored_tags(TRY(s3::tags_in_query(header, s3::kObjectTagsMax)));
}

Served get_object_tagging(S3Call& call) {
    const file::Object object = CO_TRY(
        co_await find_version(call, Action::GetObjectTagging, Action::GetObjectVersionTagging));
    co_return respond_with_tags(call, object.attributes.tags);
}

Served put_object_tagging(S3Call& call) {
    const std::string text = CO_TRY(co_await call.read_document());
    const file::Tags tags = stored_tags(CO_TRY(s3::read_tagging(text, s3::kObjectTagsMax)));
    call.note_new_tags(tags);
    file::Amend change = CO_TRY(
        co_await permit_change(call, Action::PutObjectTagging, Action::PutObjectVersionTagging));
    change.tags = tags;
    CO_TRY(co_await amend_version(call, std::move(change)));
    co_return call.respond(200);
}

Served delete_object_tagging(S3Call& call) {
    file::Amend change = CO_TRY(co_await permit_change(call, Action::DeleteObjectTagging,
                                                       Action::DeleteObjectVersionTagging));
    change.tags.emplace();
    CO_TRY(co_await amend_version(call, std::move(change)));
    co_return call.respond(204);
}

Served store_bucket_tags(S3Call& call, http::Pairs tags) {
    const file::SetDocument change{call.request.name.bucket,
                                   {file::Document::Kind::Tags, s3::query_of(tags)}};
    CO_TRY(checked(co_await call.files.ask(change)));
    co_return Checked<>();
}

Served get_bucket_tagging(S3Call& call) {
    CO_TRY(call.permit(Action::GetBucketTagging, call.path(), true));
    CO_TRY(call.expect_bucket());
    const std::string_view text = call.settings.text_of(file::Document::Kind::Tags);
    if (text.empty()) co_return s3::fault(404, "NoSuchTagSet", "the bucket has no tags");
    const http::Pairs tags = CO_TRY(s3::tags_in_query(text, s3::kBucketTagsMax));
    co_return respond_with_tags(call, stored_tags(tags));
}

Served put_bucket_tagging(S3Call& call) {
    CO_TRY(call.permit(Action::PutBucketTagging, call.path(), true));
    const std::string text = CO_TRY(co_await call.read_document());
    http::Pairs tags = CO_TRY(s3::read_tagging(text, s3::kBucketTagsMax));
    CO_TRY(co_await store_bucket_tags(call, std::move(tags)));
    co_return call.respond(204);
}

Served delete_bucket_tagging(S3Call& call) {
    CO_TRY(call.permit(Action::PutBucketTagging, call.path(), true));
    CO_TRY(co_await store_bucket_tags(call, {}));
    co_return call.respond(204);
}

}  // namespace asterias::edge_s3
