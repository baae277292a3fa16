// proto/s3/browser/cors.h: what a browser may do with a bucket's objects: the rules of CORS, and
// the headers that decide how it shows them.
#pragma once

#include "proto/s3/limits.def"
#include "proto/s3/request.h"

namespace asterias::s3 {

// The rules by which a bucket admits the web pages of other origins, and the response headers that
// tell a browser so. The rules give no rights to objects.
// Threading: values and pure functions. Reference: the Fetch standard, and PutBucketCors.
struct CorsRule {
    std::string id;
    std::vector<std::string> origins, methods, headers;  // an origin or a header may have one *
    std::vector<std::string> exposed;
    std::optional<uint64_t> max_age;  // in seconds
    bool operator==(const CorsRule&) const = default;
};
using CorsRules = std::vector<CorsRule>;

// Parses a CORSConfiguration, which has at least one rule.
Checked<CorsRules> read_cors(std::string_view text);
std::string cors_document(const CorsRules& rules);

// What a page asks for. The views point into the request's head.
struct CorsQuestion {
    std::string_view origin, method;
    std::vector<std::string_view> headers{};  // only a preflight names them
};
// Returns nothing for a request without Origin.
std::optional<CorsQuestion> cors_question_of(const http::Head& head);

// Returns the first rule that allows all of the question, or null.
const CorsRule* cors_rule_for(const CorsRules& rules, const CorsQuestion& question);
// The rule that stands in for those of a bucket without any. It allows what the question asks.
CorsRule default_cors_rule(const CorsQuestion& question);
// Requires: the rule allows the question.
http::Pairs cors_fields(const CorsRule& rule, const CorsQuestion& question);

// The headers that decide how a browser shows a stored object.
// Threading: pure functions.

// Checks the parameters of a read that override headers, such as response-content-type. As in S3,
// a request that acts as no user may not have them.
Checked<> check_overrides(const Request& request, bool has_user);

// Returns false for the types that can hold no page, and that a browser may not show in a sandbox.
bool needs_sandbox(std::string_view content_type);

}  // namespace asterias::s3
