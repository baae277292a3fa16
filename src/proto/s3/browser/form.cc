#include "proto/s3/browser/form.h"

#include <algorithm>

#include "base/result.h"
#include "proto/http/url.h"
#include "proto/s3/browser/form_policy.h"
#include "proto/s3/signature.h"
#include "proto/s3/versions.h"
#include "wire/json/json.h"

namespace asterias::s3 {
namespace {

// CORS and the conditions of a bucket's policy read these headers of the POST.
constexpr std::string_view kClientHeaders[] = {
    "host", "origin", "referer", "user-agent", "x-forwarded-for", "x-forwarded-proto"};

// A field whose name begins like this becomes a header of the PUT. The list must not cover
// x-amz-copy-source, or the headers that frame a body.
constexpr std::string_view kHeaderFields[] = {"cache-control",
                                              "content-disposition",
                                              "content-encoding",
                                              "content-language",
                                              "content-md5",
                                              "content-type",
                                              "expires",
                                              "if-match",
                                              "if-none-match",
                                              "x-amz-acl",
                                              "x-amz-checksum-",
                                              "x-amz-expected-bucket-owner",
                                              "x-amz-grant-",
                                              "x-amz-meta-",
                                              "x-amz-object-lock-",
                                              "x-amz-server-side-encryption",
                                              "x-amz-storage-class",
                                              "x-amz-tagging",
                                              "x-amz-website-redirect-location"};

constexpr std::string_view kSignatureFields[] = {
    "policy",           "awsaccesskeyid", "signature",      "x-amz-algorithm",
    "x-amz-credential", "x-amz-date",     "x-amz-signature"};

Checked<> insert_file_name(FormFields& fields) {
    constexpr std::string_view kVariable = "${filename}";
    size_t inserted_bytes = 0;
    for (auto& [name, value] : fields.values) {
        std::string expanded;
        std::string_view rest = value;
        while (rest.contains(kVariable)) {
            inserted_bytes += fields.file_name.size();
            if (inserted_bytes > kFormBytesMax)
                return fault(400, "MaxPostPreDataLengthExceeded",
                             "${filename} makes the fields too long (s3-form-bytes-max)");
            expanded.append(http::cut(rest, kVariable)).append(fields.file_name);
        }
        value = expanded.append(rest);
    }
    return {};
}

Checked<http::Pairs> headers_in(const FormFields& fields) {
    http::Pairs headers;
    for (const auto& [given, value] : fields.values) {
        // A browser also sends the inputs that were left empty.
        if (value.empty() && !given.starts_with("x-amz-meta-")) continue;
        const std::string name = given == "acl" || given == "tagging" ? "x-amz-" + given : given;
        const auto begins = [&name](std::string_view start) { return name.starts_with(start); };
        if (std::ranges::none_of(kHeaderFields, begins)) continue;
        if (name != given && !fields[name].empty())
            return invalid("the form has both " + given + " and " + name);
        // The field has a document, and the header a query. The PUT limits the number of tags.
        const std::string text =
            given == "tagging" ? query_of(TRY(read_tagging(value, SIZE_MAX))) : value;
        if (!http::is_token(name) || !http::is_header_value(text))
            return invalid("the field " + given + " has a character that no header may have");
        headers.emplace_back(name, http::trimmed(text));
    }
    return headers;
}

Checked<Request> put_of(const Request& post, const FormFields& fields) {
    if (!fields["x-minio-fanout-list"].empty())
        return unsupported(
            "MinIO's fan-out (x-minio-fanout-list). Upload the object once, and copy it");
    const std::string key(fields["key"]);
    Request put{
        .method = "PUT",
        .path = (post.has_bucket_in_host ? "/" : "/" + post.name.bucket + "/") + encoded_path(key),
        .name = {post.name.bucket, key},
        .fields = TRY(headers_in(fields)),
        .has_bucket_in_host = post.has_bucket_in_host};
    for (const std::string_view name : kClientHeaders)
        if (const auto value = post.header(name)) put.fields.emplace_back(name, *value);
    put.sent_fields = put.fields.size();
    for (const std::string_view name : kSignatureFields)
        if (!fields[name].empty()) put.form_signature.emplace_back(name, fields[name]);
    return put;
}

// As in S3, an address that cannot be used counts as none.
std::string redirect_in(const FormFields& fields) {
    std::string_view url = fields["success_action_redirect"];
    if (url.empty()) url = fields["redirect"];
    const std::string_view scheme = url.substr(0, url.find("://"));
    const bool is_web = http::is_named(scheme, "http") || http::is_named(scheme, "https");
    return is_web && url != scheme && http::is_header_value(url) ? std::string(url) : "";
}

}  // namespace

bool is_form(const Request& request) {
    return request.method == "POST" && !request.name.bucket.empty() && request.name.key.empty() &&
           std::ranges::none_of(request.query,
                                [](const auto& pair) { return is_subresource(pair.first); });
}

Checked<> FileSizes::check(uint64_t bytes, bool is_whole) const {
    if (bytes > most)
        return fault(400, "EntityTooLarge",
                     "the form's policy allows at most " + std::to_string(most) + " bytes");
    if (is_whole && bytes < least)
        return fault(400, "EntityTooSmall",
                     "the form's policy requires at least " + std::to_string(least) + " bytes");
    return {};
}

std::string FormUpload::redirect_for(std::string_view etag) const {
    const std::string page = redirect.substr(0, redirect.find('#'));
    return page + (page.contains('?') ? "&" : "?") +
           "bucket=" + http::percent_encoded(put.name.bucket) +
           "&key=" + http::percent_encoded(put.name.key) + "&etag=" + http::percent_encoded(etag) +
           redirect.substr(page.size());
}

Checked<FormUpload> upload_of(const Request& post, FormFields fields, int64_t second) {
    TRY(insert_file_name(fields));
    const std::string_view key = fields["key"];
    if (key.empty()) return invalid("the form needs the field key, before the field file");
    if (!json::is_utf8(key) || key.contains('\0'))
        return invalid("the name of an object must be UTF-8 without NUL");
    fields.values["bucket"] = post.name.bucket;
    FormUpload upload{.put = TRY(put_of(post, fields)), .redirect = redirect_in(fields)};
    if (!upload.put.form_signature.empty()) {
        const auto sizes = check_form_policy(fields, second);
        if (!sizes) TRY(claim_of(upload.put));  // S3 reports an incomplete signature first
        upload.sizes = TRY(sizes);
    }
    if (fields["success_action_status"] == "200") upload.status = 200;
    if (fields["success_action_status"] == "201") upload.status = 201;
    return upload;
}

}  // namespace asterias::s3
