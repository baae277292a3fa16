#include "facet/file/events/calls.h"

#include <algorithm>
#include <utility>

#include "base/ascii.h"
#include "base/text.h"

namespace asterias::file {
namespace {

constexpr std::string_view kQueueOutbox = "@/queue/", kTopicOutbox = "@/topic/";

// A name is empty if that store has no such event.
struct EventNames {
    std::string_view amazon, minio;
};
// The rows have the order of EventKind.
constexpr EventNames kEventNames[] = {
    {"s3:ObjectCreated:Put", "s3:ObjectCreated:Put"},
    {"s3:ObjectCreated:Post", "s3:ObjectCreated:Post"},
    {"s3:ObjectCreated:Copy", "s3:ObjectCreated:Copy"},
    {"s3:ObjectCreated:CompleteMultipartUpload", "s3:ObjectCreated:CompleteMultipartUpload"},
    {"s3:ObjectRemoved:Delete", "s3:ObjectRemoved:Delete"},
    {"s3:ObjectRemoved:DeleteMarkerCreated", "s3:ObjectRemoved:DeleteMarkerCreated"},
    {"s3:LifecycleExpiration:Delete", "s3:ObjectRemoved:Delete"},
    {"s3:LifecycleExpiration:DeleteMarkerCreated", "s3:ObjectRemoved:DeleteMarkerCreated"},
    {"s3:ObjectTagging:Put", "s3:ObjectCreated:PutTagging"},
    {"s3:ObjectTagging:Delete", "s3:ObjectCreated:DeleteTagging"},
    {"s3:ObjectAcl:Put", ""},
    {"", "s3:ObjectCreated:PutRetention"},
    {"", "s3:ObjectCreated:PutLegalHold"}};
static_assert(std::size(kEventNames) == std::to_underlying(EventKind::PutLegalHold) + 1);

bool selects_event(std::string_view selector, std::string_view name) {
    if (name.empty()) return false;
    if (!selector.ends_with(":*")) return selector == name;
    return name.substr(0, name.rfind(':')) == selector.substr(0, selector.size() - 2);
}

}  // namespace

std::string EventTarget::shown() const {
    return (is_topic ? "the topic '" : "the queue '") + without_controls(name) + "'";
}

bool is_event_name(std::string_view name, bool is_minio) {
    return std::ranges::any_of(kEventNames, [=](const EventNames& row) {
        return selects_event(name, row.amazon) || (is_minio && selects_event(name, row.minio));
    });
}

std::string_view event_name_for(const EventRule& rule, EventKind kind) {
    const EventNames& row = kEventNames[std::to_underlying(kind)];
    for (const std::string_view name : {rule.is_minio ? row.minio : "", row.amazon})
        for (const std::string& selector : rule.events)
            if (selects_event(selector, name)) return name;
    return {};
}

std::string outbox_of(const EventTarget& target) {
    return std::string(target.is_topic ? kTopicOutbox : kQueueOutbox) + target.name;
}

std::optional<EventTarget> target_in(std::string_view outbox) {
    const bool is_topic = take_prefix(outbox, kTopicOutbox);
    if (!is_topic && !take_prefix(outbox, kQueueOutbox)) return std::nullopt;
    return EventTarget{is_topic, std::string(outbox)};
}

}  // namespace asterias::file
