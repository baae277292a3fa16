// A request of S3 with its body. The content and the fault do not depend on how the body is cut.
#include <algorithm>

#include "base/check.h"
#include "proto/s3/acl.h"
#include "proto/s3/dates.h"
#include "proto/s3/encryption.h"
#include "proto/s3/notifications.h"
#include "proto/s3/test_requests.h"
#include "proto/s3/versions.h"
#include "proto/s3/xml.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    size_t at = 0;
    const s3::Hosts hosts{.domains = "a,b.a", .names = "n.a"};
    const auto request = s3::request_in(text, at, hosts);
    if (!request) return 0;
    CHECK(std::ranges::is_sorted(s3::possible_buckets(request->header("host").value_or(""), hosts)),
          "the buckets of a host ascend");
    const std::string_view body = text.substr(at);
    std::ignore = s3::operation_of(*request);
    std::ignore = s3::copy_source_of(*request);
    std::ignore = s3::precondition_of(*request, "", "tag", 1'000'000'000);
    if (const auto range = s3::range_in(request->header("range").value_or(""), size);
        range && *range)
        CHECK((*range)->offset + (*range)->length <= size, "a range lies in its object");
    std::optional<s3::SignatureChain> chain;
    if (const auto claim = s3::claim_of(*request); claim && *claim) {
        std::ignore = s3::check_time(**claim, 1'000'000'000);
        std::ignore = s3::verify(*request, **claim, "secret");
        chain.emplace("key", **claim);
    }
    CHECK(s3::content_of(*request, body, size, chain) ==
              s3::content_of(*request, body, 1 + size % 7, chain),
          "cuts do not matter");
    if (const auto key = s3::customer_key_in(*request, s3::kCustomerPrefix))
        CHECK(key->empty() || key->size() == 32, "a client's key fits AES-256");
    std::ignore = s3::asks_for_master_key(*request);
    std::ignore = s3::read_encryption_rule(body);
    std::ignore = s3::read_completion(body);
    std::ignore = s3::acl_in_headers(*request, {"ann", "bob"});
    if (const auto acl = s3::read_acl(body, "ann")) std::ignore = s3::acl_document(*acl).finish();
    std::ignore = s3::read_public_access_block(body);
    std::ignore = s3::read_ownership(body);
    std::ignore = s3::check_bucket_configuration(body);
    if (const auto deletion = s3::read_deletion(body))
        for (const auto& object : deletion->objects)
            std::ignore = s3::Document("Deleted").text("Key", object.key).finish();
    std::ignore = s3::deletion_in(*request);
    if (const auto rules = s3::read_notifications(body))
        std::ignore = s3::notifications_document(*rules).finish();
    std::ignore = s3::read_versioning(body);
    std::ignore = s3::read_lock_configuration(body, 100);
    std::ignore = s3::read_legal_hold(body);
    std::ignore = s3::legal_hold_in(*request);
    for (const auto& retention : {s3::read_retention(body, 0), s3::retention_in(*request, 0)})
        if (retention) std::ignore = s3::exact_date_of(retention->until_ms);
    const std::string_view tagging = request->header("x-amz-tagging").value_or("");
    for (const auto& tags : {s3::read_tagging(body, 10), s3::tags_in_query(tagging, 10)})
        if (tags)
            CHECK(s3::tags_in_query(s3::query_of(*tags), 10).value() == *tags,
                  "stored tags are read back");
    return 0;
}
