#include "proto/s3/browser/form.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/ascii.h"
#include "base/result.h"
#include "proto/http/request.h"
#include "proto/http/url.h"
#include "proto/s3/dates.h"
#include "proto/s3/signature.h"
#include "proto/s3/versions.h"
#include "wire/json/json.h"

namespace asterias::s3 {
namespace {

constexpr size_t kBoundaryBytesMax = 70;

std::unexpected<Fault> malformed_form(const std::string& why) {
    return fault(400, "MalformedPOSTRequest", "the body is not valid multipart/form-data: " + why);
}

// Removes a value from the front of `rest`, up to and including its semicolon. Browsers do not
// escape the backslashes of a path, so a backslash escapes only a quote.
std::string cut_attribute(std::string_view& rest) {
    rest = http::trimmed(rest);
    if (!take_prefix(rest, "\"")) return std::string(http::trimmed(http::cut(rest, ";")));
    std::string value(http::cut(rest, "\""));
    while (value.ends_with('\\') && !rest.empty()) {
        value.back() = '"';
        value += http::cut(rest, "\"");
    }
    http::cut(rest, ";");
    return value;
}

// Returns a parameter of a header such as `form-data; name="key"`, or an empty text.
std::string attribute_of(std::string_view header, std::string_view wanted) {
    http::cut(header, ";");
    while (!header.empty()) {
        const std::string_view name = http::trimmed(http::cut(header, "="));
        std::string value = cut_attribute(header);
        if (http::is_named(name, wanted)) return value;
    }
    return {};
}

struct FieldCondition {
    std::string name, value;
    bool is_prefix = false;
};

struct FormPolicy {
    int64_t expiration = 0;
    std::vector<FieldCondition> conditions;
    FileSizes sizes;
};

std::unexpected<Fault> bad_form_policy(const std::string& why) {
    return fault(400, "InvalidPolicyDocument", "the policy of the form is not valid: " + why);
}

// Pages and libraries search for the first words of this message.
std::unexpected<Fault> against_form_policy(const std::string& why) {
    return fault(403, "AccessDenied", "Invalid according to Policy: " + why);
}

// Signers also write a size as a string, or as a number with a fraction.
Checked<uint64_t> file_size_in(const json::Value& value) {
    const auto size = to_number<double>(value.text.view());
    if (!size || !(*size >= 0)) return bad_form_policy("content-length-range takes two sizes");
    return static_cast<uint64_t>(std::min(*size, 0x1p63));
}

Checked<> add_field_condition(FormPolicy& policy, std::string_view name, const json::Value& value,
                              bool is_prefix) {
    if (value.kind != json::Value::Kind::String && value.kind != json::Value::Kind::Number)
        return bad_form_policy("the condition on " + std::string(name) + " needs a string");
    policy.conditions.push_back({http::lower(name), value.text.str(), is_prefix});
    return {};
}

Checked<> add_form_condition(FormPolicy& policy, const json::Value& condition) {
    const std::vector<json::Value>& items = condition.items;
    if (condition.kind == json::Value::Kind::Object && !items.empty()) {
        for (size_t i = 0; i < items.size(); i += 2)
            TRY(add_field_condition(policy, items[i].text.view(), items[i + 1], false));
        return {};
    }
    if (items.size() != 3)
        return bad_form_policy("a condition is an object with a member, or a list of three items");
    const std::string test = http::lower(items[0].text.view());
    if (test == "content-length-range") {
        const uint64_t least = TRY(file_size_in(items[1])), most = TRY(file_size_in(items[2]));
        policy.sizes = {std::max(policy.sizes.least, least), std::min(policy.sizes.most, most)};
        return {};
    }
    std::string_view name = items[1].text.view();
    if (test != "eq" && test != "starts-with")
        return bad_form_policy("the tests are eq, starts-with and content-length-range");
    if (!take_prefix(name, "$")) return bad_form_policy("the name of a field must begin with $");
    return add_field_condition(policy, name, items[2], test == "starts-with");
}

Checked<FormPolicy> read_form_policy(std::string_view encoded) {
    if (encoded.empty()) return invalid("a signed form needs the field policy, before the file");
    const json::Value root = json::parse_or_null(json::from_base64(encoded).value_or(""));
    if (root.kind != json::Value::Kind::Object)
        return bad_form_policy("it must be a JSON object in base 64");
    // A third member could be a second list of conditions, which would not be enforced.
    if (root.items.size() != 4 || root["conditions"].kind != json::Value::Kind::Array)
        return bad_form_policy("its two members must be expiration and the list conditions");
    const auto expiration = parse_iso_date(root.string("expiration"));
    if (!expiration) return bad_form_policy("expiration must have the form 2030-01-31T12:00:00Z");
    FormPolicy policy{.expiration = *expiration};
    for (const json::Value& condition : root.array("conditions"))
        TRY(add_form_condition(policy, condition));
    return policy;
}

bool is_met(const FieldCondition& condition, std::string_view value) {
    if (!condition.is_prefix) return value == condition.value;
    if (!value.starts_with(condition.value)) return false;
    if (condition.name != "content-type" || condition.value.contains(',')) return true;
    // A browser takes "image/png, text/html" for a page, so each type of a list must match.
    while (!value.empty())
        if (!http::trimmed(http::cut(value, ",")).starts_with(condition.value)) return false;
    return true;
}

// The uploader's page adds the checksum. minio-go adds the fields of SSE-C without conditions.
bool needs_condition(std::string_view name) {
    return name != "policy" && name != "awsaccesskeyid" && name != "signature" &&
           name != "x-amz-signature" && !name.starts_with("x-ignore-") &&
           !name.starts_with("x-amz-checksum-") &&
           !name.starts_with("x-amz-server-side-encryption-customer-");
}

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
                                              "x-amz-security-token",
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
    const std::string key = post.key_for(std::string(fields["key"]));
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
    return is_web && url != scheme && http::is_header_value(url) ? http::as_url(url) : "";
}

}  // namespace

Checked<FormReader> FormReader::of(std::string_view content_type) {
    const std::string_view type = http::trimmed(content_type.substr(0, content_type.find(';')));
    if (!http::is_named(type, "multipart/form-data"))
        return fault(412, "PreconditionFailed",
                     "a POST to a bucket must have the Content-Type multipart/form-data");
    const std::string boundary = attribute_of(content_type, "boundary");
    if (boundary.empty() || boundary.size() > kBoundaryBytesMax)
        return malformed_form("Content-Type needs a boundary of 1 to 70 characters");
    return FormReader(boundary);
}

Checked<std::string> FormReader::add(std::string_view piece) {
    const std::string input = std::exchange(undecided_, {}).append(piece);
    std::string_view rest = input;
    std::string content;
    while (stage_ != Stage::Rest) {
        const std::string_view separator =
            stage_ == Stage::Head ? std::string_view("\r\n\r\n") : delimiter_;
        const size_t found = rest.find(separator);
        const bool ends = found != std::string_view::npos;
        const size_t size =
            ends ? found : rest.size() - std::min(rest.size(), separator.size() - 1);
        if (stage_ == Stage::File)
            content = rest.substr(0, size);
        else
            TRY(keep(rest.substr(0, size), ends ? separator.size() : 0));
        if (!ends) {
            undecided_ = rest.substr(size);
            return content;
        }
        rest.remove_prefix(size + separator.size());
        TRY(end_stage());
    }
    TRY(keep(rest, 0));
    return content;
}

Checked<> FormReader::keep(std::string_view text, size_t separator_bytes) {
    kept_bytes_ += text.size() + separator_bytes;
    if (kept_bytes_ > kFormBytesMax)
        return fault(400, "MaxPostPreDataLengthExceeded",
                     "a form may have 20 KiB besides its one file, whose field must be named file "
                     "(s3-form-bytes-max)");
    text_ += text;
    return {};
}

Checked<> FormReader::end_stage() {
    const std::string text = std::exchange(text_, {});
    if (stage_ == Stage::Head) return take_head(text);
    if (stage_ == Stage::Value) {
        const auto [field, is_new] = fields_.values.try_emplace(name_, text);
        if (!is_new && name_ == "key") return invalid("the form has the field key twice");
        if (!is_new) field->second.append(",").append(text);
    }
    if (stage_ == Stage::File) kept_bytes_ = 0;
    stage_ = stage_ == Stage::File ? Stage::Rest : Stage::Head;
    return {};
}

// `head` begins with the rest of the delimiter's line.
Checked<> FormReader::take_head(std::string_view head) {
    if (!http::trimmed(http::cut(head, "\r\n")).empty())
        return malformed_form("a boundary is followed by other text");
    std::string_view disposition;
    while (!head.empty()) {
        std::string_view line = http::cut(head, "\r\n");
        if (http::is_named(http::cut(line, ":"), "content-disposition")) disposition = line;
    }
    name_ = http::lower(attribute_of(disposition, "name"));
    if (name_.empty()) return malformed_form("a part has no Content-Disposition with a name");
    stage_ = name_ == "file" ? Stage::File : Stage::Value;
    if (stage_ == Stage::File) {
        const std::string path = attribute_of(disposition, "filename");
        fields_.file_name = path.substr(path.find_last_of("/\\") + 1);
    }
    return {};
}

Checked<> FormReader::finish() const {
    if (stage_ < Stage::File) return invalid("the form needs a field named file, after the others");
    const std::string_view behind = http::trimmed(text_);
    if (stage_ == Stage::File || !(behind.starts_with("--") || behind.starts_with("\r\n")))
        return malformed_form("the file is not followed by a boundary");
    return {};
}

Checked<FileSizes> check_form_policy(const FormFields& fields, int64_t second) {
    const FormPolicy policy = TRY(read_form_policy(fields["policy"]));
    if (second > policy.expiration) return against_form_policy("Policy expired.");
    std::set<std::string_view> named;
    for (const FieldCondition& condition : policy.conditions) {
        if (!is_met(condition, fields[condition.name]))
            return against_form_policy("Policy Condition failed: the field " + condition.name +
                                       (condition.is_prefix ? " must begin with " : " must be ") +
                                       json::quoted(condition.value));
        named.insert(condition.name);
    }
    for (const auto& [name, value] : fields.values)
        if (needs_condition(name) && !named.contains(name))
            return against_form_policy("Extra input fields: " + name);
    return policy.sizes;
}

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
