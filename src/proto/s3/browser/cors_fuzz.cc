// The CORS configuration of a bucket. Its stored form has the same rules.
#include "base/check.h"
#include "proto/s3/browser/cors.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(bytes), size);
    std::ignore = s3::needs_sandbox(text);
    const auto rules = s3::read_cors(text);
    if (!rules) return 0;
    const auto stored = s3::read_cors(s3::cors_document(*rules));
    CHECK(stored && stored->size() == rules->size(), "stored rules can be read again");
    const s3::CorsQuestion question{"https://a.test", "PUT", {"x-a", "content-type"}};
    if (const s3::CorsRule* rule = s3::cors_rule_for(*rules, question))
        std::ignore = s3::cors_fields(*rule, question);
    return 0;
}
