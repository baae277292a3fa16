#include "proto/s3/notifications.h"

#include <algorithm>
#include <set>

#include "base/result.h"

namespace asterias::s3 {
namespace {

constexpr size_t kFilterBytesMax = 1024, kArnBytesMax = 2048, kNotificationIdBytesMax = 255;
constexpr size_t kEventsOfRuleMax = 64;  // more than there are names of events

// `mc event add --ignore-existing` searches an error for this phrase.
constexpr const char* kOverlapPhrase =
    "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or "
    "overlapping combinations of prefixes and suffixes for the same event types";

bool is_topic_arn(std::string_view arn) {
    http::cut(arn, ":");
    http::cut(arn, ":");
    return arn.starts_with("sns:");
}

// The name may be percent-encoded, because mc refuses an ARN with further colons.
Checked<> read_target(Notification& rule, bool wants_topic) {
    const auto refuse = [&] {
        return invalid("'" + rule.arn.substr(0, kArnBytesMax) + "' is not an ARN of the form " +
                       (wants_topic ? "arn:aws:sns:::TOPIC"
                                    : "arn:aws:sqs:::QUEUE, arn:minio:sqs::QUEUE:amqp or "
                                      "arn:minio:sqs::TOPIC:kafka"));
    };
    std::string_view rest = rule.arn;
    if (std::ranges::count(rest, ':') < 5 || rest.size() > kArnBytesMax) return refuse();
    if (http::cut(rest, ":") != "arn") return refuse();
    rule.is_minio = http::cut(rest, ":") == "minio";
    if (http::cut(rest, ":") != (wants_topic ? "sns" : "sqs")) return refuse();
    if (rule.is_minio && wants_topic) return refuse();
    http::cut(rest, ":");  // the region
    if (rule.is_minio) {
        const std::string type(rest.substr(rest.rfind(':') + 1));
        rule.is_webhook = type == "webhook";
        if (type != "amqp" && type != "kafka" && !rule.is_webhook)
            return unsupported("MinIO's targets of the type '" + type +
                               "'; use amqp, kafka or webhook");
        rule.is_topic = type == "kafka";
        rest.remove_suffix(type.size() + 1);
    } else {
        rule.is_topic = wants_topic;
        http::cut(rest, ":");  // the account
    }
    rule.target = http::percent_decoded(rest).value_or("");
    if (rule.target.empty()) return refuse();
    return {};
}

// Amazon's filters are encoded like the keys in its messages.
std::string decoded_filter(std::string value) {
    std::ranges::replace(value, '+', ' ');
    return http::percent_decoded(value).value_or(value);
}

Checked<> read_key_filter(Notification& rule, const Element& filter) {
    std::set<std::string> seen;
    for (const Element& key : filter.children()) {
        if (key.name() != "S3Key") return malformed_xml("a Filter has only S3Key");
        for (const Element& one : key.children()) {
            const std::string name = http::lower(one.child("Name").text());
            if (name != "prefix" && name != "suffix")
                return invalid("the name of a FilterRule must be prefix or suffix");
            if (!seen.insert(name).second) return invalid("a Filter has more than one " + name);
            std::string& value = name == "prefix" ? rule.given_prefix : rule.given_suffix;
            value = one.child("Value").text();
            if (value.size() > kFilterBytesMax)
                return invalid("the " + name + " of a Filter is longer than a key can be");
        }
    }
    rule.prefix = rule.is_minio ? rule.given_prefix : decoded_filter(rule.given_prefix);
    rule.suffix = rule.is_minio ? rule.given_suffix : decoded_filter(rule.given_suffix);
    if (!rule.is_minio) return {};
    // MinIO joins the prefix and the suffix to a pattern, in which a star matches any text.
    if (rule.prefix.ends_with('*')) rule.prefix.pop_back();
    if (rule.suffix.starts_with('*')) rule.suffix.erase(0, 1);
    if (rule.prefix.contains('*') || rule.suffix.contains('*'))
        return unsupported("a wildcard inside the prefix or the suffix of a Filter");
    return {};
}

Checked<Notification> read_notification(const Element& element) {
    const std::string kind(element.name());
    if (kind == "CloudFunctionConfiguration" || kind == "EventBridgeConfiguration")
        return unsupported(kind + "; send the events to a queue or a topic");
    const bool wants_topic = kind == "TopicConfiguration";
    if (!wants_topic && kind != "QueueConfiguration")
        return malformed_xml("a rule is a QueueConfiguration or a TopicConfiguration");
    const std::string arn = element.child(wants_topic ? "Topic" : "Queue").text();
    Notification rule{element.child("Id").text(), std::string(http::trimmed(arn))};
    if (rule.id.size() > kNotificationIdBytesMax) return invalid("an Id has at most 255 bytes");
    TRY(read_target(rule, wants_topic));
    const std::vector<Element> events = element.children("Event");
    if (events.empty() || events.size() > kEventsOfRuleMax)
        return malformed_xml("a rule has no Event, or more than there are");
    for (const Element& event : events) {
        std::string name = event.text();
        if (name.size() > kNotificationIdBytesMax) return invalid("an Event has too long a name");
        if (std::ranges::count(rule.events, name) == 0) rule.events.push_back(std::move(name));
    }
    if (element.children("Filter").size() > 1) return malformed_xml("a rule has several Filters");
    TRY(read_key_filter(rule, element.child("Filter")));
    return rule;
}

// Each rule's events, and for each of them its whole family, such as "s3:ObjectCreated:*".
struct EventSets {
    std::set<std::string> named, families;

    explicit EventSets(const Notification& rule) : named(rule.events.begin(), rule.events.end()) {
        for (const std::string& name : named)
            families.insert(name.substr(0, name.rfind(':')) + ":*");
    }
    bool reaches_into(const EventSets& other) const {
        return std::ranges::any_of(named, [&other](const std::string& name) {
            return other.named.contains(name) || other.families.contains(name);
        });
    }
};

bool share_keys(const Notification& one, const Notification& other) {
    return (one.prefix.starts_with(other.prefix) || other.prefix.starts_with(one.prefix)) &&
           (one.suffix.ends_with(other.suffix) || other.suffix.ends_with(one.suffix));
}

// Amazon refuses two rules that one change could match. MinIO refuses only a repeated rule.
Checked<> check_overlaps(const std::vector<Notification>& rules) {
    const std::vector<EventSets> events(rules.begin(), rules.end());
    for (size_t i = 0; i < rules.size(); ++i) {
        for (size_t k = 0; k < i; ++k) {
            const Notification &one = rules[k], &other = rules[i];
            if (one.is_minio != other.is_minio || !share_keys(one, other)) continue;
            const bool clashes =
                one.is_minio
                    ? one.arn == other.arn && one.prefix == other.prefix &&
                          one.suffix == other.suffix && events[i].named == events[k].named
                    : events[i].reaches_into(events[k]) || events[k].reaches_into(events[i]);
            if (clashes)
                return invalid(std::string(kOverlapPhrase) + ": '" + one.id + "' and '" + other.id +
                               "'");
        }
    }
    return {};
}

Checked<> assign_notification_ids(std::vector<Notification>& rules) {
    std::set<std::string> taken;
    for (const Notification& rule : rules)
        if (!rule.id.empty() && !taken.insert(rule.id).second)
            return invalid("two rules have the Id '" + rule.id + "'");
    for (size_t number = 0; Notification & rule : rules)
        while (rule.id.empty())
            if (std::string id = "rule-" + std::to_string(++number); !taken.contains(id))
                rule.id = std::move(id);
    return {};
}

}  // namespace

Checked<std::vector<Notification>> read_notifications(std::string_view text) {
    const Element root = TRY(Element::parse(text, "NotificationConfiguration"));
    std::vector<Notification> rules;
    for (const Element& element : root.children()) {
        if (rules.size() == kEventRulesMax)
            return invalid("a bucket has at most 100 notification rules (s3-event-rules-max)");
        rules.push_back(TRY(read_notification(element)));
    }
    TRY(assign_notification_ids(rules));
    TRY(check_overlaps(rules));
    return rules;
}

Document notifications_document(const std::vector<Notification>& rules) {
    Document document("NotificationConfiguration");
    for (const Notification& rule : rules) {
        const bool is_topic = is_topic_arn(rule.arn);
        document.open(is_topic ? "TopicConfiguration" : "QueueConfiguration");
        document.text("Id", rule.id).text(is_topic ? "Topic" : "Queue", rule.arn);
        for (const std::string& event : rule.events)
            document.text("Event", event);
        if (!rule.given_prefix.empty() || !rule.given_suffix.empty()) {
            const auto add = [&document](const char* name, const std::string& value) {
                if (!value.empty())
                    document.open("FilterRule").text("Name", name).text("Value", value).close();
            };
            document.open("Filter").open("S3Key");
            add("prefix", rule.given_prefix);
            add("suffix", rule.given_suffix);
            document.close().close();
        }
        document.close();
    }
    return document;
}

}  // namespace asterias::s3
