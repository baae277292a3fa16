#include "proto/s3/encryption.h"

#include "base/result.h"
#include "proto/s3/payload.h"
#include "proto/s3/xml.h"
#include "wire/json/json.h"

namespace asterias::s3 {
namespace {

constexpr size_t kCustomerKeyBytes = 32;

bool has_sse_header(const Request& request, std::string_view ending) {
    return !request.header(kSseHeader + std::string(ending)).value_or("").empty();
}

Checked<> check_sse_algorithm(std::string_view algorithm) {
    if (algorithm == "AES256") return {};
    if (algorithm == "aws:kms" || algorithm == "aws:kms:dsse")
        return unsupported("the encryption " + std::string(algorithm) + "; use AES256");
    return invalid("the algorithm of the server-side encryption must be AES256");
}

}  // namespace

Checked<std::string> customer_key_in(const Request& request, std::string_view prefix) {
    const std::string_view algorithm = request.header(prefix, "algorithm").value_or(""),
                           text = request.header(prefix, "key").value_or(""),
                           md5 = request.header(prefix, "key-md5").value_or("");
    if (algorithm.empty() && text.empty() && md5.empty()) return std::string();
    const std::string start(prefix);
    if (algorithm.empty() || text.empty() || md5.empty())
        return invalid("SSE-C needs the three headers " + start + "algorithm, -key and -key-MD5");
    if (algorithm != "AES256")
        return fault(400, "InvalidEncryptionAlgorithmError", start + "algorithm must be AES256");
    std::string key = json::from_base64(text).value_or("");
    if (key.size() != kCustomerKeyBytes) return invalid(start + "key must be 32 bytes in base 64");
    if (json::from_base64(md5) != digest_of(Algorithm::Md5, key))
        return invalid(start + "key-MD5 is not the MD5 hash of the key");
    return key;
}

Checked<bool> asks_for_master_key(const Request& request) {
    const std::string_view algorithm = request.header(kSseHeader).value_or("");
    if (!algorithm.empty() && has_sse_header(request, "-customer-algorithm"))
        return invalid("x-amz-server-side-encryption cannot be combined with SSE-C");
    if (!algorithm.empty()) TRY(check_sse_algorithm(algorithm));
    if (has_sse_header(request, "-aws-kms-key-id") || has_sse_header(request, "-context"))
        return invalid("the ID of a KMS key and an encryption context need the algorithm aws:kms");
    return !algorithm.empty();
}

Checked<EncryptionRule> read_encryption_rule(std::string_view text) {
    const Element root = TRY(Element::parse(text, "ServerSideEncryptionConfiguration"));
    if (root.children("Rule").size() != 1) return malformed_xml("it must have one Rule");
    const Element rule = root.child("Rule");
    for (const Element& blocked : rule.child("BlockedEncryptionTypes").children())
        if (blocked.text() != "NONE") return unsupported("BlockedEncryptionTypes");
    const Element by_default = rule.child("ApplyServerSideEncryptionByDefault");
    const std::string algorithm = by_default.child("SSEAlgorithm").text();
    if (algorithm.empty()) return malformed_xml("the Rule has no SSEAlgorithm");
    TRY(check_sse_algorithm(algorithm));
    if (!by_default.child("KMSMasterKeyID").text().empty())
        return invalid("KMSMasterKeyID needs the algorithm aws:kms");
    return EncryptionRule{http::is_named(rule.child("BucketKeyEnabled").text(), "true")};
}

http::Pairs customer_fields(std::string_view key) {
    const std::string start(kCustomerPrefix);
    return {{start + "algorithm", "AES256"},
            {start + "key-MD5", json::to_base64(digest_of(Algorithm::Md5, key))}};
}

}  // namespace asterias::s3
