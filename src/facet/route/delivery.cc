#include "facet/route/delivery.h"

#include "facet/names/path.h"
#include "facet/queue/names.h"
#include "facet/route/limits.def"
#include "facet/route/requests.h"

namespace asterias::route {
namespace {

constexpr size_t kDeliveryTextBytesMax = 1024;

std::optional<Delivery::Feed> read_feed(json::Form& owner) {
    auto form = owner.table("feed");
    if (!form) return std::nullopt;
    Delivery::Feed feed;
    size_t given = 0;
    for (const char* by : {"key", "prefix", "keyspace"}) {
        if (!form->has(by)) continue;
        ++given;
        feed.by = by;
        form->text(by, feed.text, kDeliveryTextBytesMax);
    }
    if (feed.by == "keyspace" && (feed.text.empty() || feed.text.starts_with('@')))
        form->refuse("keyspace", "takes the name of a keyspace that has keys");
    form->finish();
    if (given != 1) owner.refuse("feed", "takes one of key, prefix and keyspace");
    return feed;
}

void read_request_line(json::Form& form, Delivery& delivery) {
    form.text("method", delivery.method, kDeliveryTextBytesMax);
    form.text("path", delivery.path, kDeliveryTextBytesMax);
    const auto is_call = [](const std::string& method, const std::string& path) {
        const Bytes words[] = {Bytes::literal("any"), Bytes::copy(method), Bytes::copy(path)};
        return read_call(words).has_value();
    };
    if (!is_call(delivery.method, "/")) form.refuse("method", "takes a word such as POST or PUT");
    if (!is_call("POST", delivery.path))
        form.refuse("path", "begins with a slash, and has no blanks; write a blank as %20");
}

}  // namespace

Read<Delivery> read_delivery(std::string_view name, const json::Value& document) {
    std::optional<json::Mistake> mistake;
    json::Form form(document, mistake);
    Delivery delivery{};
    form.require("service");
    form.text("service", delivery.service, names::kNameBytesMax);
    if (const auto why = check_name(Kind::Service, delivery.service)) form.refuse("service", *why);
    delivery.feed = read_feed(form);
    if (!delivery.feed && !form.has("queue")) form.refuse("queue", "or feed is missing");
    delivery.queue = "delivery:" + std::string(name);
    form.text("queue", delivery.queue, kDeliveryTextBytesMax);
    if (const auto queue = queue::Name::read(delivery.queue); !queue || queue->local.empty())
        form.refuse("queue", "takes a name of 1 to 255 bytes, or @VHOST/NAME");
    if (delivery.queue.starts_with("delivery:") && delivery.queue.ends_with(":cursor"))
        form.refuse("queue", "names the queue in which a feed keeps its cursor");
    read_request_line(form, delivery);
    form.duration("timeout", delivery.timeout, milliseconds(1), kCallTimeMax);
    form.duration("lease", delivery.lease, milliseconds(500), seconds(60));
    form.number("concurrency", delivery.concurrency, 1, kDeliveryCallsMax);
    form.finish();
    if (mistake) return std::unexpected(std::move(*mistake));
    return delivery;
}

std::string cursor_queue_of(std::string_view name) {
    return "delivery:" + std::string(name) + ":cursor";
}

}  // namespace asterias::route
