#include "edge/s3/lifecycle/document.h"

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "base/result.h"
#include "edge/s3/limits.def"
#include "proto/s3/dates.h"

namespace asterias::edge_s3 {
namespace {

using file::LifecycleRule;
using s3::Checked;
using s3::Element;
using FilterForm = LifecycleRule::Form;

std::unexpected<s3::Fault> invalid_rule(std::string why) {
    return s3::fault(400, "InvalidRequest", std::move(why));
}

// Checks that each child has one of these names, and that only lists repeat a name.
Checked<> expect_children(const Element& parent, std::initializer_list<std::string_view> names) {
    std::set<std::string_view> seen;
    for (const Element& child : parent.children()) {
        const std::string name(child.name());
        if (std::ranges::count(names, child.name()) == 0)
            return s3::malformed_xml("Asterias knows no " + name + " in " +
                                     std::string(parent.name()));
        if (!seen.insert(child.name()).second && name != "Tag" && !name.ends_with("Transition"))
            return s3::malformed_xml(std::string(parent.name()) + " has " + name + " twice");
    }
    return {};
}

Checked<std::optional<uint64_t>> bounded_number(const Element& element, int64_t least, int64_t most,
                                                std::string_view limit = "") {
    if (!element) return std::nullopt;
    const std::string name(element.name());
    const auto number = to_number<int64_t>(http::trimmed(element.text()));
    if (!number) return s3::malformed_xml(name + " takes a whole number");
    if (*number >= least && *number <= most) return static_cast<uint64_t>(*number);
    return s3::invalid(name + " must be from " + std::to_string(least) + " to " +
                       std::to_string(most) + std::string(limit));
}

// These two return 0 if the element is absent.
Checked<uint32_t> days_in(const Element& element, int64_t least = 1) {
    return static_cast<uint32_t>(TRY(bounded_number(element, least, INT32_MAX)).value_or(0));
}

Checked<uint32_t> newer_versions_in(const Element& parent) {
    const auto count = TRY(bounded_number(parent.child("NewerNoncurrentVersions"), 0,
                                          kNewerVersionsMax, " (s3-lifecycle-versions-max)"));
    return static_cast<uint32_t>(count.value_or(0));
}

Checked<std::optional<int64_t>> midnight_in(const Element& element) {
    if (!element) return std::nullopt;
    const auto second = s3::parse_iso_date(http::trimmed(element.text()));
    if (!second) return s3::malformed_xml("Date must have the form 2030-01-01T00:00:00Z");
    if (*second < 0 || *second * 1000 % file::kDayMs != 0)
        return s3::invalid("Date must be at midnight UTC, and not before 1970");
    return *second * 1000;
}

Checked<std::optional<bool>> flag_in(const Element& element) {
    if (!element) return std::nullopt;
    const std::string text(http::trimmed(element.text()));
    if (text == "true" || text == "false") return std::optional(text == "true");
    return s3::malformed_xml(std::string(element.name()) + " must be true or false");
}

// A key must begin with all prefixes of a rule, so the longest one stands for them.
Checked<> add_rule_prefix(LifecycleRule& rule, const Element& element) {
    const std::string prefix = element.text();
    if (prefix.size() > file::kKeyBytesMax)
        return s3::invalid("a Prefix has at most 1024 bytes (file-key-bytes-max)");
    if (prefix.starts_with(rule.prefix)) rule.prefix = prefix;
    if (rule.prefix.starts_with(prefix)) return {};
    return s3::malformed_xml("a Rule has two prefixes that no key can have both");
}

Checked<> add_rule_tag(LifecycleRule& rule, const Element& element) {
    TRY(expect_children(element, {"Key", "Value"}));
    file::Header tag{element.child("Key").text(), element.child("Value").text()};
    if (tag.name.empty()) return s3::malformed_xml("a Tag has no Key");
    if (std::ranges::count(rule.tags, tag.name, &file::Header::name) > 0)
        return invalid_rule("two tags of a rule have the same key");
    if (rule.tags.size() == s3::kObjectTagsMax)
        return invalid_rule("a rule may name 10 tags (s3-object-tags-max)");
    rule.tags.push_back(std::move(tag));
    return {};
}

// Reads the conditions that stand directly in a Filter or in its And.
Checked<> add_rule_conditions(LifecycleRule& rule, const Element& parent) {
    TRY(add_rule_prefix(rule, parent.child("Prefix")));
    for (const Element& tag : parent.children("Tag"))
        TRY(add_rule_tag(rule, tag));
    if (const auto bytes = TRY(bounded_number(parent.child("ObjectSizeGreaterThan"), 0, INT64_MAX)))
        rule.larger_than = std::max(*bytes, rule.larger_than.value_or(0));
    if (const auto bytes = TRY(bounded_number(parent.child("ObjectSizeLessThan"), 1, INT64_MAX)))
        rule.smaller_than = std::min(*bytes, rule.smaller_than.value_or(UINT64_MAX));
    return {};
}

// S3 wants several conditions inside And. Clients of MinIO and Ceph also put them side by side.
Checked<> read_rule_filter(LifecycleRule& rule, const Element& element) {
    const Element filter = element.child("Filter"), all = filter.child("And");
    TRY(expect_children(filter,
                        {"Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan", "And"}));
    TRY(expect_children(all, {"Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"}));
    TRY(add_rule_prefix(rule, element.child("Prefix")));
    TRY(add_rule_conditions(rule, filter));
    TRY(add_rule_conditions(rule, all));
    if (rule.larger_than && rule.smaller_than && *rule.larger_than >= *rule.smaller_than)
        return invalid_rule("ObjectSizeLessThan must be above ObjectSizeGreaterThan");
    const bool has_prefix = !rule.prefix.empty() || filter.child("Prefix") || all.child("Prefix");
    const size_t conditions = rule.tags.size() + rule.larger_than.has_value() +
                              rule.smaller_than.has_value() + has_prefix;
    if (!filter && element.child("Prefix"))
        rule.form = FilterForm::OnlyPrefix;
    else if (all || conditions > 1)
        rule.form = has_prefix ? FilterForm::AndWithPrefix : FilterForm::And;
    else
        rule.form = has_prefix ? FilterForm::FilterWithPrefix : FilterForm::Filter;
    return {};
}

Checked<> read_expiration(LifecycleRule& rule, const Element& element) {
    if (!element) return {};
    TRY(expect_children(element,
                        {"Days", "Date", "ExpiredObjectDeleteMarker", "ExpiredObjectAllVersions"}));
    rule.days = TRY(days_in(element.child("Days")));
    rule.date_ms = TRY(midnight_in(element.child("Date")));
    rule.removes_lone_markers = TRY(flag_in(element.child("ExpiredObjectDeleteMarker")));
    rule.purges = TRY(flag_in(element.child("ExpiredObjectAllVersions"))).value_or(false);
    const int actions =
        (rule.days > 0) + rule.date_ms.has_value() + rule.removes_lone_markers.value_or(false);
    if (actions > 1 || (actions == 0 && !rule.removes_lone_markers.has_value()))
        return s3::malformed_xml(
            "Expiration takes one of Days, Date and ExpiredObjectDeleteMarker");
    if (rule.purges && rule.days == 0) return invalid_rule("ExpiredObjectAllVersions needs Days");
    return {};
}

// As in MinIO, NewerNoncurrentVersions may stand alone.
Checked<> read_noncurrent_expiration(LifecycleRule& rule, const Element& element) {
    if (!element) return {};
    TRY(expect_children(element, {"NoncurrentDays", "NewerNoncurrentVersions"}));
    rule.noncurrent_days = TRY(days_in(element.child("NoncurrentDays")));
    rule.newer_versions = TRY(newer_versions_in(element));
    if (rule.expires_noncurrent()) return {};
    return s3::malformed_xml("NoncurrentVersionExpiration needs NoncurrentDays");
}

// Reads an action whose only child is a number of days.
Checked<uint32_t> days_of_action(const Element& action, const char* name) {
    TRY(expect_children(action, {name}));
    if (action && !action.child(name))
        return s3::malformed_xml(std::string(action.name()) + " needs " + name);
    return days_in(action.child(name));
}

// Any other name than those of Amazon is a remote tier of MinIO, to which the data would move.
Checked<file::Transition> read_transition(const Element& element, bool is_noncurrent) {
    constexpr std::string_view kClasses[] = {"STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING",
                                             "GLACIER_IR",  "GLACIER",    "DEEP_ARCHIVE"};
    const char* const days = is_noncurrent ? "NoncurrentDays" : "Days";
    TRY(expect_children(
        element, {days, is_noncurrent ? "NewerNoncurrentVersions" : "Date", "StorageClass"}));
    file::Transition transition{.is_noncurrent = is_noncurrent,
                                .storage_class = element.child("StorageClass").text()};
    if (element.child(days)) transition.days = TRY(days_in(element.child(days), 0));
    transition.date_ms = TRY(midnight_in(element.child("Date")));
    transition.newer_versions = TRY(newer_versions_in(element));
    // minio-go writes 0 days beside a date.
    if (transition.date_ms ? transition.days > 0u : !transition.days)
        return s3::malformed_xml("a transition takes either days or a Date");
    if (std::ranges::count(kClasses, transition.storage_class) > 0) return transition;
    return s3::fault(400, "InvalidStorageClass",
                     "Asterias moves no data to other stores, so a transition may name only a "
                     "storage class of Amazon S3, such as STANDARD_IA");
}

Checked<> check_rule_actions(const LifecycleRule& rule) {
    if (!rule.expires_objects() && !rule.expires_noncurrent() && rule.upload_days == 0 &&
        rule.marker_days == 0 && !rule.removes_lone_markers.has_value() && rule.transitions.empty())
        return invalid_rule("a rule needs at least one action");
    const bool needs_object = !rule.tags.empty() || rule.larger_than > 0u || rule.smaller_than;
    if (needs_object &&
        (rule.upload_days > 0 || rule.marker_days > 0 || rule.removes_lone_markers.value_or(false)))
        return invalid_rule(
            "uploads and delete markers have no tags and no size, so a rule for them may filter "
            "only by a prefix");
    return {};
}

Checked<LifecycleRule> read_lifecycle_rule(const Element& element) {
    TRY(expect_children(
        element, {"ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration",
                  "AbortIncompleteMultipartUpload", "DelMarkerExpiration", "Transition",
                  "NoncurrentVersionTransition"}));
    const std::string status = element.child("Status").text();
    if (status != "Enabled" && status != "Disabled")
        return s3::malformed_xml("the Status of a Rule must be Enabled or Disabled");
    LifecycleRule rule{element.child("ID").text(), status == "Enabled"};
    const auto begins_character = [](char byte) { return (byte & 0xC0) != 0x80; };
    if (std::ranges::count_if(rule.id, begins_character) > kRuleIdMax ||
        std::ssize(rule.id) > 4 * kRuleIdMax)
        return s3::invalid("the ID of a rule has at most 255 characters (s3-lifecycle-id-max)");
    TRY(read_rule_filter(rule, element));
    TRY(read_expiration(rule, element.child("Expiration")));
    TRY(read_noncurrent_expiration(rule, element.child("NoncurrentVersionExpiration")));
    rule.upload_days =
        TRY(days_of_action(element.child("AbortIncompleteMultipartUpload"), "DaysAfterInitiation"));
    rule.marker_days = TRY(days_of_action(element.child("DelMarkerExpiration"), "Days"));
    for (const Element& child : element.children())
        if (child.name().ends_with("Transition"))
            rule.transitions.push_back(TRY(read_transition(child, child.name() != "Transition")));
    TRY(check_rule_actions(rule));
    return rule;
}

Checked<> complete_rule_ids(std::vector<LifecycleRule>& rules) {
    std::set<std::string> taken;
    for (const LifecycleRule& rule : rules)
        if (!rule.id.empty() && !taken.insert(rule.id).second)
            return s3::invalid("two rules have the same ID");
    for (size_t number = 0; LifecycleRule & rule : rules)
        while (rule.id.empty())
            if (std::string id = "rule-" + std::to_string(++number); !taken.contains(id))
                rule.id = std::move(id);
    return {};
}

void write_rule_filter(s3::Document& out, const LifecycleRule& rule) {
    if (rule.form == FilterForm::OnlyPrefix) {
        out.text("Prefix", rule.prefix);
        return;
    }
    const bool has_and = rule.form == FilterForm::And || rule.form == FilterForm::AndWithPrefix;
    out.open("Filter");
    if (has_and) out.open("And");
    if (rule.form == FilterForm::FilterWithPrefix || rule.form == FilterForm::AndWithPrefix)
        out.text("Prefix", rule.prefix);
    for (const auto& [key, value] : rule.tags)
        out.open("Tag").text("Key", key).text("Value", value).close();
    if (rule.larger_than) out.number("ObjectSizeGreaterThan", *rule.larger_than);
    if (rule.smaller_than) out.number("ObjectSizeLessThan", *rule.smaller_than);
    if (has_and) out.close();
    out.close();
}

void write_transition(s3::Document& out, const file::Transition& transition) {
    out.open(transition.is_noncurrent ? "NoncurrentVersionTransition" : "Transition");
    if (transition.date_ms)
        out.text("Date", s3::iso_date_of(*transition.date_ms / 1000));
    else
        out.number(transition.is_noncurrent ? "NoncurrentDays" : "Days", *transition.days);
    if (transition.newer_versions) out.number("NewerNoncurrentVersions", transition.newer_versions);
    out.text("StorageClass", transition.storage_class).close();
}

void write_rule_actions(s3::Document& out, const LifecycleRule& rule) {
    if (rule.expires_objects() || rule.removes_lone_markers.has_value()) {
        out.open("Expiration");
        if (rule.days) out.number("Days", rule.days);
        if (rule.date_ms) out.text("Date", s3::iso_date_of(*rule.date_ms / 1000));
        if (rule.removes_lone_markers.has_value())
            out.flag("ExpiredObjectDeleteMarker", *rule.removes_lone_markers);
        if (rule.purges) out.flag("ExpiredObjectAllVersions", true);
        out.close();
    }
    if (rule.expires_noncurrent()) {
        out.open("NoncurrentVersionExpiration");
        if (rule.noncurrent_days) out.number("NoncurrentDays", rule.noncurrent_days);
        if (rule.newer_versions) out.number("NewerNoncurrentVersions", rule.newer_versions);
        out.close();
    }
    if (rule.upload_days)
        out.open("AbortIncompleteMultipartUpload")
            .number("DaysAfterInitiation", rule.upload_days)
            .close();
    if (rule.marker_days) out.open("DelMarkerExpiration").number("Days", rule.marker_days).close();
    for (const file::Transition& transition : rule.transitions)
        write_transition(out, transition);
}

}  // namespace

Checked<std::vector<LifecycleRule>> read_lifecycle(std::string_view text) {
    const Element root = TRY(Element::parse(text, "LifecycleConfiguration"));
    const std::vector<Element> elements = root.children("Rule");
    if (elements.empty()) return s3::malformed_xml("it has no Rule");
    if (elements.size() > kLifecycleRulesMax)
        return invalid_rule("a bucket may have 1000 lifecycle rules (s3-lifecycle-rules-max)");
    std::vector<LifecycleRule> rules;
    rules.reserve(elements.size());
    for (const Element& element : elements)
        rules.push_back(TRY(read_lifecycle_rule(element)));
    TRY(complete_rule_ids(rules));
    return rules;
}

s3::Document lifecycle_document(const std::vector<LifecycleRule>& rules) {
    s3::Document out("LifecycleConfiguration");
    for (const LifecycleRule& rule : rules) {
        out.open("Rule").text("ID", rule.id);
        write_rule_filter(out, rule);
        out.text("Status", rule.is_enabled ? "Enabled" : "Disabled");
        write_rule_actions(out, rule);
        out.close();
    }
    return out;
}

}  // namespace asterias::edge_s3
