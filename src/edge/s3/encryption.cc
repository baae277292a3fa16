// Also has the operations on the default encryption of a bucket. The bucket's document is one of
// the two texts below, and edge/file encrypts if there is any.
#include "edge/s3/encryption.h"

#include <algorithm>

#include "base/ascii.h"
#include "edge/s3/operations.h"

namespace asterias::edge_s3 {
namespace {

using SseKind = edge::Encryption::Kind;

constexpr std::string_view kSseDefault = "AES256", kSseDefaultWithBucketKey = "AES256 bucket-key";

bool is_checksum_value(const file::Header& header) {
    std::string_view name = header.name;
    return take_prefix(name, "x-amz-checksum-") && s3::checksum_named(name);
}

Checked<std::string> customer_key_of(const S3Call& call, std::string_view prefix) {
    std::string key = TRY(s3::customer_key_in(call.request, prefix));
    if (key.empty() || call.exchange.is_encrypted() || call.exchange.is_on_loopback()) return key;
    return s3::invalid("a request with an SSE-C key needs TLS, unless it comes over loopback");
}

}  // namespace

std::string Target::etag_of(std::string_view md5) const { return to_hex(key.masked_md5(md5)); }

void Target::conceal_checksums(std::vector<file::Header>& headers) const {
    for (file::Header& header : headers)
        if (is_checksum_value(header)) header.value = key.conceal(header.value);
}

Checked<Target> new_target(const S3Call& call) {
    edge::Encryption encryption = edge::default_encryption(call.settings);
    if (TRY(s3::asks_for_master_key(call.request))) encryption.kind = SseKind::Master;
    encryption.customer_key = TRY(customer_key_of(call, s3::kCustomerPrefix));
    if (!encryption.customer_key.empty()) encryption.kind = SseKind::Customer;
    return Target{encryption, TRY(checked(edge::DataKey::make(call.files, encryption)))};
}

Checked<Target> target_of(const S3Call& call, const file::Multipart& upload) {
    const bool wants_master_key = TRY(s3::asks_for_master_key(call.request));
    const std::string customer_key = TRY(customer_key_of(call, s3::kCustomerPrefix));
    const auto key = TRY(checked(edge::DataKey::unwrap(call.files, upload.headers, customer_key)));
    if (wants_master_key && !key)
        return s3::invalid("the upload began without x-amz-server-side-encryption");
    return Target{{key.kind(), customer_key}, key};
}

Checked<edge::Encryption> unlock(const S3Call& call, file::Object& object,
                                 std::string_view prefix) {
    const bool is_read = call.request.method == "GET" || call.request.method == "HEAD";
    if (is_read && !call.request.header(s3::kSseHeader).value_or("").empty())
        return s3::invalid("x-amz-server-side-encryption is not valid in a read");
    std::vector<file::Header>& headers = object.manifest.headers;
    edge::Encryption found{edge::encryption_of(headers), TRY(customer_key_of(call, prefix))};
    if (found.kind != SseKind::Customer && found.customer_key.empty()) return found;
    const auto key = TRY(checked(edge::DataKey::unwrap(call.files, headers, found.customer_key)));
    for (file::Header& header : headers)
        if (is_checksum_value(header)) header.value = key.reveal(header.value);
    if (auto parts = members::decode<file::PartChecksums>(object.manifest.part_checksums)) {
        for (std::string& text : parts->texts)
            text = key.reveal(text);
        object.manifest.part_checksums = members::encode(*parts);
    }
    return found;
}

Checked<Target> unlock(const S3Call& call, file::PartListing& found, bool needs_checksums) {
    const SseKind kind = edge::encryption_of(found.upload.headers);
    const auto has_checksum = [](const file::Part& part) { return !part.checksum.empty(); };
    const bool has_key = !TRY(customer_key_of(call, s3::kCustomerPrefix)).empty();
    if (!has_key && kind != SseKind::Customer) return Target{{kind}, {}};
    if (!has_key && (!needs_checksums || std::ranges::none_of(found.parts, has_checksum))) {
        for (file::Part& part : found.parts)
            part.checksum.clear();
        return Target{{kind}, {}};
    }
    Target target = TRY(target_of(call, found.upload));
    for (file::Part& part : found.parts)
        part.checksum = target.key.reveal(part.checksum);
    return target;
}

void confirm(const edge::Encryption& encryption, http::Pairs& fields) {
    if (encryption.kind == SseKind::Master) fields.emplace_back(s3::kSseHeader, "AES256");
    if (encryption.customer_key.empty()) return;
    for (auto& field : s3::customer_fields(encryption.customer_key))
        fields.push_back(std::move(field));
}

Served put_bucket_encryption(S3Call& call) {
    CO_TRY(call.permit(Action::PutEncryptionConfiguration, call.path(), true));
    const std::string text = CO_TRY(co_await call.read_document());
    const s3::EncryptionRule rule = CO_TRY(s3::read_encryption_rule(text));
    CO_TRY(call.expect_bucket());
    // Without a master key, the default would make every write to the bucket fail.
    CO_TRY(checked(edge::DataKey::make(call.files, {SseKind::Master})));
    file::SetDocument change{call.request.name.bucket, {file::Document::Kind::Encryption}};
    change.document.text = rule.has_bucket_key ? kSseDefaultWithBucketKey : kSseDefault;
    CO_TRY(checked(co_await call.files.ask(change)));
    co_return call.respond(200);
}

Served get_bucket_encryption(S3Call& call) {
    CO_TRY(call.permit(Action::GetEncryptionConfiguration, call.path(), true));
    CO_TRY(call.expect_bucket());
    const std::string_view stored = call.settings.text_of(file::Document::Kind::Encryption);
    if (stored.empty())
        co_return s3::fault(404, "ServerSideEncryptionConfigurationNotFoundError",
                            "the bucket has no default encryption");
    co_return call.respond(s3::Document("ServerSideEncryptionConfiguration")
                               .open("Rule")
                               .open("ApplyServerSideEncryptionByDefault")
                               .text("SSEAlgorithm", "AES256")
                               .close()
                               .flag("BucketKeyEnabled", stored == kSseDefaultWithBucketKey));
}

Served delete_bucket_encryption(S3Call& call) {
    CO_TRY(call.permit(Action::PutEncryptionConfiguration, call.path(), true));
    CO_TRY(call.expect_bucket());
    const file::SetDocument change{call.request.name.bucket, {file::Document::Kind::Encryption}};
    if (!call.settings.text_of(change.document.kind).empty())
        CO_TRY(checked(co_await call.files.ask(change)));
    co_return call.respond(204);
}

}  // namespace asterias::edge_s3
