#include "proto/s3/browser/cors.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/result.h"
#include "base/text.h"
#include "proto/s3/xml.h"

namespace asterias::s3 {
namespace {

constexpr std::string_view kCorsMethods[] = {"GET", "HEAD", "PUT", "POST", "DELETE"};

// A browser ignores the * of this list if the page has asked it to send credentials.
constexpr std::string_view kExposedByDefault =
    "ETag, Location, Date, Accept-Ranges, Content-Range, Content-Disposition, Content-Encoding, "
    "x-amz-request-id, x-amz-version-id, *";

std::unexpected<Fault> bad_cors(std::string why) {
    return fault(400, "InvalidRequest", std::move(why));
}

// A pattern has at most one *. Origins and the names of headers match in any case.
bool fits_cors_pattern(std::string_view pattern, std::string_view lower) {
    if (!pattern.contains('*')) return http::is_named(pattern, lower);
    const std::string_view start = http::cut(pattern, "*"), end = pattern;
    return lower.size() >= start.size() + end.size() &&
           http::is_named(start, lower.substr(0, start.size())) &&
           http::is_named(end, lower.substr(lower.size() - end.size()));
}

bool fits_any(const std::vector<std::string>& patterns, std::string_view text) {
    const std::string lower = http::lower(text);
    return std::ranges::any_of(
        patterns, [&lower](const std::string& one) { return fits_cors_pattern(one, lower); });
}

Checked<> add_to_rule(CorsRule& rule, std::string_view name, const std::string& value) {
    if (name == "ID") {
        rule.id = value;
    } else if (name == "MaxAgeSeconds") {
        rule.max_age = http::number_of(value);
        if (!rule.max_age) return malformed_xml("MaxAgeSeconds must be a whole number");
    } else if (name == "AllowedMethod") {
        if (std::ranges::count(kCorsMethods, value) == 0)
            return bad_cors("an AllowedMethod is GET, HEAD, PUT, POST or DELETE, not " + value);
        rule.methods.push_back(value);
    } else if (name == "AllowedOrigin" || name == "AllowedHeader") {
        if (std::ranges::count(value, '*') > 1)
            return bad_cors(std::string(name) + " " + value + " has more than one *");
        (name == "AllowedOrigin" ? rule.origins : rule.headers).push_back(value);
    } else if (name == "ExposeHeader") {
        if (!http::is_token(value)) return bad_cors("ExposeHeader " + value + " is no header");
        rule.exposed.push_back(value);
    } else {
        return malformed_xml("a CORSRule has no member " + std::string(name));
    }
    return {};
}

}  // namespace

Checked<CorsRules> read_cors(std::string_view text) {
    const Element root = TRY(Element::parse(text, "CORSConfiguration"));
    CorsRules rules;
    for (const Element& element : root.children("CORSRule")) {
        if (rules.size() == kCorsRulesMax)
            return bad_cors("a bucket may have 100 CORS rules (s3-cors-rules-max)");
        CorsRule& rule = rules.emplace_back();
        for (const Element& member : element.children()) {
            const std::string value = member.text();
            TRY(add_to_rule(rule, member.name(), std::string(http::trimmed(value))));
        }
        if (rule.origins.empty() || rule.methods.empty())
            return malformed_xml("a CORSRule needs an AllowedOrigin and an AllowedMethod");
    }
    if (rules.empty()) return malformed_xml("it has no CORSRule");
    return rules;
}

std::string cors_document(const CorsRules& rules) {
    Document document("CORSConfiguration");
    const auto add = [&document](std::string_view name, const std::vector<std::string>& values) {
        for (const std::string& value : values)
            document.text(name, value);
    };
    for (const CorsRule& rule : rules) {
        document.open("CORSRule");
        if (!rule.id.empty()) document.text("ID", rule.id);
        add("AllowedOrigin", rule.origins);
        add("AllowedMethod", rule.methods);
        add("AllowedHeader", rule.headers);
        add("ExposeHeader", rule.exposed);
        if (rule.max_age) document.number("MaxAgeSeconds", *rule.max_age);
        document.close();
    }
    return document.finish();
}

// As in S3, Access-Control-Request-Method also counts in a request that is no preflight.
std::optional<CorsQuestion> cors_question_of(const http::Head& head) {
    const auto origin = head.header("origin");
    if (!origin) return std::nullopt;
    CorsQuestion question{*origin,
                          head.header("access-control-request-method").value_or(head.method)};
    if (head.method == "OPTIONS")
        question.headers =
            http::items_of(head.header("access-control-request-headers").value_or(""));
    return question;
}

const CorsRule* cors_rule_for(const CorsRules& rules, const CorsQuestion& question) {
    // No request may have more headers, and matching them all would keep the shard busy.
    if (question.headers.size() > http::kFieldsMax) return nullptr;
    const auto found = std::ranges::find_if(rules, [&question](const CorsRule& rule) {
        return std::ranges::count(rule.methods, question.method) > 0 &&
               fits_any(rule.origins, question.origin) &&
               std::ranges::all_of(question.headers, [&rule](std::string_view header) {
                   return fits_any(rule.headers, header);
               });
    });
    return found == rules.end() ? nullptr : &*found;
}

CorsRule default_cors_rule(const CorsQuestion& question) {
    return {.origins = {std::string(question.origin)},
            .methods = {std::string(question.method)},
            .headers = {"*"},
            .exposed = {std::string(kExposedByDefault)}};
}

http::Pairs cors_fields(const CorsRule& rule, const CorsQuestion& question) {
    const bool is_for_all = std::ranges::count(rule.origins, "*") > 0;
    http::Pairs fields;
    fields.emplace_back("Access-Control-Allow-Origin", is_for_all ? "*" : question.origin);
    if (!is_for_all) fields.emplace_back("Access-Control-Allow-Credentials", "true");
    fields.emplace_back("Access-Control-Allow-Methods", join_text(rule.methods, ", "));
    if (!question.headers.empty())
        fields.emplace_back("Access-Control-Allow-Headers", join_text(question.headers, ", "));
    if (!rule.exposed.empty())
        fields.emplace_back("Access-Control-Expose-Headers", join_text(rule.exposed, ", "));
    if (rule.max_age) fields.emplace_back("Access-Control-Max-Age", std::to_string(*rule.max_age));
    return fields;
}

Checked<> check_overrides(const Request& request, bool has_user) {
    if (request.query.empty()) return {};
    for (const char* name :
         {"response-cache-control", "response-content-disposition", "response-content-encoding",
          "response-content-language", "response-content-type", "response-expires"}) {
        const std::string_view value = request.parameter(name).value_or("");
        if (!value.empty() && !has_user)
            return fault(400, "InvalidRequest", std::string(name) + " needs a signed request");
        if (!http::is_header_value(value))
            return invalid(std::string(name) + " has a character that no header may have");
    }
    return {};
}

// A browser uses the last type of a list, and takes every subtype that ends with "+xml" for XML,
// which can hold scripts.
bool needs_sandbox(std::string_view content_type) {
    if (content_type.contains(',') || !http::is_header_value(content_type)) return true;
    const std::string essence = http::lower(http::trimmed(http::cut(content_type, ";")));
    std::string_view subtype = essence;
    const bool is_media = take_prefix(subtype, "audio/") || take_prefix(subtype, "video/");
    if (is_media) return !http::is_token(subtype) || subtype.contains("xml");
    return essence != "application/pdf";
}

}  // namespace asterias::s3
