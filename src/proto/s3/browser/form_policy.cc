#include "proto/s3/browser/form_policy.h"

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "base/result.h"
#include "proto/s3/dates.h"
#include "wire/json/json.h"

namespace asterias::s3 {
namespace {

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

}  // namespace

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

}  // namespace asterias::s3
